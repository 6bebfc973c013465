#!/bin/sh
## start the cluster of docker-compose.yml in an engine of its own
# `make test-system NAME=compose`: starts the cluster of docker-compose.yml, as docs/start/dev-cluster.md says, with an
# engine of Debian's docker.io. That engine has a network namespace, a folder and cgroups of its own: the machine's
# Docker, firewall and images stay as they are, and nothing reaches another machine. PROGRAM=FILE names a program to put
# into the image; if there is none, the image compiles its own.
set -eu
cd "$(dirname "$0")/../../.."
clone=$PWD
PATH=$PATH:/usr/sbin:/sbin
work=$clone/.build/compose
tag=compose-$(printf %s "$clone" | sha256sum | cut -c1-6) # two clones do not collide
began=$(date +%s)
step() { echo "[$(($(date +%s) - began))s] $*"; }
fail() { echo "make test-system NAME=compose: $*" >&2; exit 1; }
eventually() { # SECONDS COMMAND...
  end=$(($(date +%s) + $1)); shift
  until "$@" >"$work/last.out" 2>&1; do
    [ "$(date +%s)" -lt $end ] || { cat "$work/last.out" >&2; fail "not in time: $*"; }
    sleep 1
  done
}

[ "$(id -u)" = 0 ] || fail "root is needed to start an engine: run it with sudo"
program=${PROGRAM:-.build/release/tern}
[ -x "$program" ] || [ "$program" = .build/release/tern ] || fail "$program is not there"
. Tests/System/compose/engine.sh
tools=$(sh scripts/kubectl.sh .build/tools) || fail "no kubectl 1.31 or later is to be had"
PATH=$(cd "$tools" && pwd):$PATH

sh scripts/packages.sh compose
mkdir -p "$work"
find_compose
make_bases
project
trap 'engine_off' EXIT
trap 'exit 1' INT TERM
engine_on
. Tests/System/compose/operate.sh
