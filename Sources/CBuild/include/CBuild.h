// The commit from which the program was built. Swift modules import only this declaration. Its definition,
// ../stamp/stamp.c, is linked into the product `tern` alone, so a new commit recompiles no Swift module.
#pragma once

const char *_Nonnull tern_build_stamp(void) __attribute__((weak));

/// The line that scripts/stamp.sh printed for this build; empty in a build without TERN_BUILD, and in the tests.
static inline const char *_Nonnull tern_linked_build_stamp(void) { return tern_build_stamp ? tern_build_stamp() : ""; }
