#!/bin/sh
## upgrade a running cluster of the previous release: OLD=program
# `make test-system NAME=upgrade`: compiles the previous release, then runs UpgradeTests with a cluster that begins with it. The
# program is built once and kept in .build/released; OLD=FILE names one that is there already.
set -eu
cd "$(dirname "$0")/../../.."
release=41be169d65df8b02ce761bb608f74c60b58a998e
work=$PWD/.build/released
old=${OLD:-$work/tern-$release}
fail() { echo "make test-system NAME=upgrade: $*" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail "root is needed for network namespaces: run it with sudo"
if [ ! -x "$old" ]; then
  echo "compiling the previous release: 10 minutes or more, once"
  rm -rf "$work"; mkdir -p "$work"
  git clone -q --no-checkout . "$work/source"
  git -C "$work/source" checkout -q $release || fail "this clone lacks commit $release: git fetch --unshallow"
  # The same versions of the libraries, so that nothing is fetched again.
  [ ! -e Package.resolved ] || cp Package.resolved "$work/source/"
  # That build must name its own commit.
  env -u TERN_BUILD sh "$work/source/scripts/build.sh" quick --product tern >"$work/build.log" 2>&1 \
    || fail "the old program was not built; see $work/build.log"
  cp "$work/source/.build/debug/tern" "$old.new"
  mv "$old.new" "$old"
  rm -rf "$work/source"
fi
TERN_RELEASED=$old exec sh scripts/test.sh all --filter UpgradeTests
