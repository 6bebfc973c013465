// Threads that a server keeps for the time in which the system refuses new ones.
#pragma once

/// Starts the spare threads; call it once. Returns 0, or the error of `pthread_create`.
int tern_keep_spare_threads(void);
