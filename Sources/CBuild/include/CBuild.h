// The commit from which the program was built. Swift modules import only this declaration. Its definition,
// ../stamp/stamp.c, is linked into the product `tern` alone, so a new commit recompiles no Swift module.
#pragma once

/// The line that scripts/stamp.sh printed for this build; empty in a build without TERN_BUILD.
const char *_Nonnull tern_build_stamp(void);
