// scripts/build.sh defines TERN_BUILD in a header, which Package.swift includes.
const char *tern_build_stamp(void) { return TERN_BUILD; }
