// Virtual time, seeded random numbers and the task queue for the cluster simulation. The linker redirects the process's
// calls for clocks and random bytes here (`--wrap`, see Package.swift), so the shipped code runs unchanged.
// Only the program `tern-sim` links this target.
#pragma once
#include <stdint.h>

/// Sets the monotonic clocks, in nanoseconds.
void virtual_set_time(int64_t steady);

/// The wall clock is ahead of the monotonic ones by the nanoseconds that `ahead` returns at each reading.
void virtual_set_wall(int64_t (*_Nonnull ahead)(void));

/// Restarts the sequence of the system's random numbers.
void virtual_seed(uint64_t seed);

/// Receives each job of Swift's global executor, with the earliest time at which it may run.
typedef void (*virtual_enqueue)(void *_Nonnull job, int64_t due);

/// Sends all jobs to `enqueue` from now on. No thread runs them but the caller's.
void virtual_take_jobs(virtual_enqueue _Nonnull enqueue);

/// Runs a job on this thread.
void virtual_run(void *_Nonnull job);

/// `fork`, which Swift does not offer.
int virtual_fork(void);
