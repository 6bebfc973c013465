#!/bin/sh
# A release build for arm64, into .build/arm64/release: build.sh [ARGUMENT OF SWIFT BUILD...].
# The compiler of toolchain.sh needs newer libraries than this machine may have. So it runs in a mount namespace in
# which its own /usr covers the machine's.
set -eu
cd "$(dirname "$0")/../.."
case $PWD in /usr/*) echo "arm64: the source may not be below /usr, which the compiler's own covers" >&2; exit 1 ;; esac
sh packaging/arm64/toolchain.sh
tools=$PWD/.build/arm64/tools
as_root=; [ "$(id -u)" = 0 ] || as_root=--map-root-user
export TERN_SCRATCH=.build/arm64 TERN_CLANG_TARGET="--target=aarch64-unknown-linux-gnu --sysroot=$tools/sysroot"
export TERN_STATIC_RESOURCES="$tools/sysroot/usr/libexec/swift/lib/swift_static"
# shellcheck disable=SC2016 # The inner shell expands these.
exec unshare $as_root --mount sh -c 'mount --bind "$0/usr" /usr && PATH=/usr/libexec/swift/bin:/usr/bin exec "$@"' "$tools" \
  sh scripts/build.sh release --swift-sdks-path "$tools/sdks" --swift-sdk arm64 \
  -Xcxx -fPIC --pkg-config-path "$tools/sysroot/usr/lib/aarch64-linux-gnu/pkgconfig" "$@"
