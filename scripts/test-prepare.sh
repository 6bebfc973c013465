#!/bin/sh
# What `make test-all` does beside the compiler: installs the packages and clients that tests use. With `whole` it also
# lints, and fetches the system of the Debian machine.
set -eu
cd "$(dirname "$0")/.."
PATH=$PWD/.build/tools:$PATH:/usr/sbin:/sbin
sh scripts/packages.sh test
# The real kubectl drives the clusters of Tests/ClusterTests. So do Helm and an operator in Python.
sh scripts/kubectl.sh .build/tools >/dev/null || echo "the tests of the whole cluster will be skipped"
sh scripts/clients.sh .build/tools
[ "${1:-}" = whole ] || exit 0
sh Tests/System/twin/run.sh --help >/dev/null || echo "the twin's reference is not fetched yet"
sh scripts/lint.sh
# After a failure here, the machine's test tries again and reports the cause.
! sh scripts/namespaces.sh || sh Tests/System/vm/machine.sh make debian13 || echo "Debian's system is not fetched yet"
