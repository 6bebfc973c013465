#!/bin/sh
## cross-compile, and test under qemu: WHAT="tests masters machine"
# Build: release
# `make test-system NAME=arm64`: tests the cross-compiled program on emulated processors. Arguments choose the parts:
#   tests     the tests of the store and the API
#   masters   a cluster with masters of both architectures
#   machine   the package on a whole machine, with a worker and pods
set -eu
cd "$(dirname "$0")/../../.."
PATH=$PWD/.build/tools:$PATH:/usr/sbin:/sbin
fail() { echo "make test-system NAME=arm64: $*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "root is needed for network namespaces and the machine's file system: run it with sudo"
[ $# != 0 ] || set -- tests masters machine
sh scripts/packages.sh arm64
built=.build/arm64/release
# Otherwise a child of qemu can inherit a held lock of the allocator of GLib before 2.76, and then waits for ever.
export G_SLICE=always-malloc

build() { # PRODUCT
  echo "building $1: see .build/arm64/build.log"
  mkdir -p .build/arm64
  sh packaging/arm64/build.sh --product "$1" >.build/arm64/build.log 2>&1 \
    || { grep -a 'error:' .build/arm64/build.log | sort -u; fail "$1 was not built"; }
}

export TERN_TEST_TARGETS="RaftTests KVCoreTests KVDiskTests KVReplicaTests KVEtcdTests APITests APIServerTests"
build tern
program=$(sh packaging/arm64/emulate.sh $built/tern)
for part in "$@"; do
  case $part in
    tests)
      build ternPackageTests
      bundle=$(sh packaging/arm64/emulate.sh $built/ternPackageTests.xctest)
      # The first skipped test needs a server that makes a snapshot faster than its client reads it. The second needs
      # the size of a TCP segment, but qemu passes on only the first four bytes of the socket option TCP_INFO.
      TERN_TEST_BUILD=$(dirname "$program") python3 scripts/runner "$bundle" .build/arm64/test \
        --skip 'its buffer does not fit on the disk' --skip 'each keep-alive fill a packet' \
        ${FILTER:+--filter "$FILTER"} ;;
    masters)
      unshare --net sh -c 'ip link set lo up && exec "$@"' sh \
        python3 -B -m Tests.System.arm64.masters "$(realpath "${PROGRAM:-.build/release/tern}")" "$program" ;;
    machine)
      build tern-store-sim
      sh Tests/System/arm64/machine.sh "$(PROGRAM=$built/tern LEVEL=0 OUTPUT=.build/arm64/package sh packaging/deb.sh)" ;;
    *) fail "there is no part '$part'" ;;
  esac
done
