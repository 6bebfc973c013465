#!/bin/sh
# Runs `swift build` with the flags of every build of Tern: build.sh quick|release [ARGUMENT...]. SwiftPM compiles
# everything again when a flag changes, so each make target builds through this script.
# A build for another processor has its own folder, TERN_SCRATCH, and names its target in TERN_CLANG_TARGET.
set -eu
cd "$(dirname "$0")/.."
configuration=${1:?quick or release}
[ "$configuration" != quick ] || configuration=debug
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

# Writes standard input to the file $1, but keeps the file's time if nothing changes.
update() { cat >"$1.new"; if cmp -s "$1.new" "$1"; then rm "$1.new"; else mv "$1.new" "$1"; fi; }

# In a header, a new commit costs one small C file. In the environment, it would cost a new plan of the whole build.
export TERN_STAMP="$scratch/headers/$configuration-stamp.h"
printf '#define TERN_BUILD "%s"\n' "$(printf %s "${TERN_BUILD-$(sh scripts/stamp.sh)}" | tr -cd '[:alnum:] ')" \
  | update "$TERN_STAMP"

# Swift's driver looks for its libraries in ../lib beside the compiler.
wrappers=$scratch/compiler/bin
[ "$configuration" = release ] || wrappers=$scratch/quick-compiler/bin
mkdir -p "$wrappers"
ln -sfn "$toolchain/../lib" "$wrappers/../lib"
wrap() { cmp -s "$1" "$wrappers/$2" || install -m 755 "$1" "$wrappers/$2"; }

if [ "$configuration" = release ]; then
  wrap scripts/frontend.sh swift-frontend
  export TERN_FRONTEND="$toolchain/swift-frontend" SWIFT_DRIVER_SWIFT_FRONTEND_EXEC="$wrappers/swift-frontend"
else
  wrap scripts/quick/swiftc swiftc
  wrap scripts/quick/clang clang
  export TERN_TOOLCHAIN="$toolchain" TERN_CLANG="${CC:-$toolchain/clang}" TERN_MODULE_TIMES="$scratch/module-times"
  export SWIFT_EXEC="$wrappers/swiftc" SWIFT_EXEC_MANIFEST="$toolchain/swiftc" CC="$wrappers/clang"
  : >"$TERN_MODULE_TIMES"
  # A build that names no test targets keeps the last choice, so `make up` and `make check FILTER=...` share a plan.
  [ -z "${TERN_TEST_TARGETS+set}" ] && [ -e "$scratch/test-targets" ] \
    || echo "${TERN_TEST_TARGETS:-}" >"$scratch/test-targets"
  TERN_TEST_TARGETS=$(cat "$scratch/test-targets")
  export TERN_TEST_TARGETS
  # Each edit links again, which takes the default linker several times as long.
  set -- -Xswiftc -use-ld=lld "$@"
fi

# SwiftPM compiles every manifest and plans the build again when any variable changes, even MAKEFLAGS. So it gets only
# those that concern the compilers, the downloads and Package.swift.
needed='HOME|PATH|TMPDIR|CC|CXX|AR|CPATH|.*_PATH|(GIT|SSH_AUTH|SSL|CURL|PKG_CONFIG|XDG_C|SWIFT|CLANG).*|.*_(proxy|PROXY)'
own='TERN_(STAMP|FRONTEND|TOOLCHAIN|CLANG|MODULE_TIMES|TEST_TARGETS|WHOLE_MODULES|PLANT_MISTAKES|STATIC_RESOURCES)'
for name in $(env | sed -n 's/^\([A-Za-z_][A-Za-z0-9_]*\)=.*/\1/p' | grep -vxE "$needed|$own"); do
  unwanted="${unwanted:-} -u $name"
done
# Package.swift gives Tern's own modules line tables. The wrappers, the precompiled header and the single program of
# all tests need the native build system, which is not the default from Swift 6.4 on.
# shellcheck disable=SC2086 # a list of words
exec env ${unwanted:-} swift build --build-system native -c "$configuration" --scratch-path "$scratch" \
  -debug-info-format none "$@"
