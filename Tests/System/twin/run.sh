#!/bin/sh
## compare Tern with Kubernetes: WHAT=mode SEED=n STEPS=n
# Build: release
# `make test-system NAME=twin`: fetches the reference into .build/tools, once, and runs the twin in a network namespace
# that has only a loopback device. So its ports are free, and no object can make a server reach another program.
set -eu
root=$(cd "$(dirname "$0")/../../.." && pwd)
reference=$root/.build/tools/conda-twin
wanted="kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd"
fail() { echo "twin: $*" >&2; exit 2; }

if [ "$(cat "$reference/installed" 2>/dev/null)" != "$wanted" ]; then
  command -v micromamba >/dev/null || fail "install micromamba, which fetches $wanted from conda-forge"
  rm -rf "$reference"
  # shellcheck disable=SC2086 # a list of words
  timeout 600 micromamba create -y -q -p "$reference" --override-channels -c conda-forge $wanted >&2 \
    || fail "$wanted cannot be fetched from conda-forge"
  echo "$wanted" >"$reference/installed"
fi

# A first argument that is no option is the mode.
case ${1:--} in -*) ;; *) set -- --mode "$@" ;; esac
case " $* " in *[\ =]drivers\ *) sh "$root/scripts/packages.sh" drivers ;; esac

if [ "$(id -u)" = 0 ]; then isolate=--net; else isolate="--net --map-root-user"; fi
# shellcheck disable=SC2086 # a list of words
unshare $isolate true || fail "it needs root or user namespaces, for a network namespace of its own"
PATH=$PATH:/usr/sbin:/sbin:$reference/bin
# shellcheck disable=SC2086
exec unshare $isolate sh -c 'ip link set lo up && exec "$@"' sh \
  env PYTHONPATH="$root" python3 -B -m Tests.System.twin --fetched "$reference/bin" \
  ${PROGRAM:+--program "$PROGRAM"} ${SEED:+--seed "$SEED"} ${STEPS:+--steps "$STEPS"} "$@"
