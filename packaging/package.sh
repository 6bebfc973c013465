# Read by deb.sh and tarball.sh: sets the version of the package of $program, and how install.sh strips the program.

# With the commit's time and hash, so that a later build is a newer package. Earlier programs know only their version.
version=$("$program" version --package 2>/dev/null) || version=$("$program" --version | sed 's/^v//')

# Debug information is almost half of the program's size. Symbols stay, so backtraces name functions. STRIP= keeps everything.
STRIP=${STRIP-strip --strip-debug}
export STRIP
