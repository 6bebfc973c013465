#!/bin/sh
# `make test-upgrade`: compiles the oldest supported build, then runs UpgradeTests with a cluster that begins with it. The
# program is built once and kept in .build/released; OLD=FILE names one that is there already.
set -eu
cd "$(dirname "$0")/../.."
release=92dc8c1f1cb4efc4362e678444b5def3ebb265dd
work=$PWD/.build/released
old=${OLD:-$work/tern-$release}
fail() { echo "make test-upgrade: $*" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail "root is needed for network namespaces: run it with sudo"
if [ ! -x "$old" ]; then
  echo "compiling the oldest supported build: 10 minutes or more, once"
  rm -rf "$work"; mkdir -p "$work"
  git clone -q --no-checkout . "$work/source"
  git -C "$work/source" checkout -q $release || fail "this clone lacks commit $release: git fetch --unshallow"
  # The same versions of the libraries, so that nothing is fetched again.
  [ ! -e Package.resolved ] || cp Package.resolved "$work/source/"
  (cd "$work/source" && swift build -c release --product tern) >"$work/build.log" 2>&1 \
    || fail "the old program was not built; see $work/build.log"
  cp "$work/source/.build/release/tern" "$old.new"
  mv "$old.new" "$old"
  rm -rf "$work/source"
fi
TERN_RELEASED=$old exec sh scripts/test.sh all --filter UpgradeTests
