#!/bin/sh
# Runs `swift build` with the flags of every build of Tern: build.sh release|debug [ARGUMENT...]. SwiftPM compiles
# everything again when a flag changes, so each make target builds through this script.
# A build for another processor has its own folder, TERN_SCRATCH, and names its target in TERN_CLANG_TARGET.
set -eu
cd "$(dirname "$0")/.."
configuration=${1:?release or debug}
shift
scratch=$PWD/${TERN_SCRATCH:-.build}
toolchain=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1/bin|p')

# BoringSSL is in the program twice, and each of its 529 files would parse the same headers of C++'s library.
# The flags are those with which SwiftPM compiles them, since clang refuses a header that was compiled with others.
headers=$scratch/headers/$configuration.pch
precompile_headers() {
  level=-O0
  [ "$configuration" = debug ] || level=-O2
  # shellcheck disable=SC2086 # a list of flags
  set -- "${CC:-$toolchain/clang}" "$level" -std=c++17 -fPIC -fblocks ${TERN_CLANG_TARGET:-}
  # This trial does not notice system headers that an update of packages has changed; a real file's compilation does.
  "$@" -include-pch "$headers" -fsyntax-only -x c++ /dev/null 2>/dev/null \
    && [ -z "$(grep -so '[^ ]*/usr/include/[^ ]*' "$headers.d" | xargs -r -I {} find {} -cnewer "$headers")" ] && return
  mkdir -p "$scratch/headers"
  printf '#include <%s>\n' algorithm array atomic iterator limits memory optional string_view tuple type_traits \
    utility variant >"$headers.h"
  "$@" -fpch-instantiate-templates -x c++-header "$headers.h" -MD -MF "$headers.d" -o "$headers"
}
if precompile_headers; then
  set -- -Xcxx -include-pch -Xcxx "$headers" "$@"
else
  echo "C++'s headers cannot be precompiled, so the build takes longer" >&2
fi

if [ "$configuration" = release ]; then
  # Package.swift gives Tern's own modules line tables.
  set -- -debug-info-format none "$@"
  # Swift's driver looks for its libraries in ../lib beside the compiler.
  frontend=$scratch/compiler/bin/swift-frontend
  mkdir -p "$scratch/compiler/bin"
  cmp -s scripts/frontend.sh "$frontend" || cp scripts/frontend.sh "$frontend"
  ln -sfn "$toolchain/../lib" "$scratch/compiler/lib"
  export TERN_FRONTEND="$toolchain/swift-frontend" SWIFT_DRIVER_SWIFT_FRONTEND_EXEC="$frontend"
else
  # Each edit links the tests again, which takes the default linker several times as long.
  set -- -Xswiftc -use-ld=lld -Xswiftc -gline-tables-only -debug-info-format none "$@"
fi
exec swift build -c "$configuration" --scratch-path "$scratch" "$@"
