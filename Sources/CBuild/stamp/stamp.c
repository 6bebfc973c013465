// Package.swift defines TERN_BUILD from the environment variable of that name.
const char *tern_build_stamp(void) { return TERN_BUILD; }
