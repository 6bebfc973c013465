# Read by deb.sh and tarball.sh: sets the architecture and the version of the package of $program, and how install.sh
# runs and strips the program.

# From the field e_machine of the program's header.
case $(od -An -tx1 -j18 -N2 "$program") in
  ' b7 00') architecture=arm64 machine=aarch64 ;;
  ' 3e 00') architecture=amd64 machine=x86_64 ;;
  *) architecture=$(dpkg --print-architecture 2>/dev/null || uname -m) machine=$(uname -m) ;;
esac
RUNNABLE=$program strip=strip
if [ "$machine" = aarch64 ] && [ "$(uname -m)" != aarch64 ]; then
  RUNNABLE=$(sh packaging/arm64/emulate.sh "$program") strip=aarch64-linux-gnu-strip
  export TERN_SCRATCH=.build/arm64
fi
export RUNNABLE

# With the commit's time and hash, so that a later build is a newer package. Earlier programs know only their version.
version=$("$RUNNABLE" version --package 2>/dev/null) || version=$("$RUNNABLE" --version | sed 's/^v//')

# Debug information is almost half of the program's size. Symbols stay, so backtraces name functions. STRIP= keeps everything.
STRIP=${STRIP-$strip --strip-debug}
export STRIP
