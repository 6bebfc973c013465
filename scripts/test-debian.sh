#!/bin/sh
# The part of `make test-all` that tries a user's first hour with the package of $PROGRAM, on a machine with systemd and
# a firewall. scripts/runner starts it, and counts the status 77 as a skip.
set -eu
cd "$(dirname "$0")/.."
sh scripts/namespaces.sh && sh scripts/kubectl.sh .build/tools || exit 77
exec sh Tests/System/install/run.sh debian13 nftables
