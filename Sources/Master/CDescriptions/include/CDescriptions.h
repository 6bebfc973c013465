// The text of descriptions.txt. The kernel reads its pages from the program only when they are used.
#pragma once

const char *_Nonnull tern_descriptions(void);
