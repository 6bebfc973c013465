#!/bin/sh
## adopt a kubeadm cluster and give it back: SEED=n OPTIONS=--help
# Build: release
# `make test-system NAME=adopt`: fetches Kubernetes' programs into .build/tools, once, and runs the test of `tern adopt`
# in network namespaces that have no way out. REFERENCE names folders that have these programs already: A:B.
set -eu
root=$(cd "$(dirname "$0")/../../.." && pwd)
tools=$root/.build/tools/conda-adopt
wanted="kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd coredns"
fail() { echo "adopt: $*" >&2; exit 2; }

[ "$(id -u)" = 0 ] || fail "it needs root"
sh "$root/scripts/packages.sh" adopt
if [ -z "${REFERENCE:-}" ] && [ "$(cat "$tools/installed" 2>/dev/null)" != "$wanted" ]; then
  command -v micromamba >/dev/null || fail "install micromamba, which fetches $wanted from conda-forge"
  rm -rf "$tools"
  # shellcheck disable=SC2086 # a list of words
  timeout 600 micromamba create -y -q -p "$tools" --override-channels -c conda-forge $wanted >&2 \
    || fail "$wanted cannot be fetched from conda-forge"
  echo "$wanted" >"$tools/installed"
fi
export PATH="$PATH:/usr/sbin:/sbin" PYTHONPATH="$root"
exec python3 -B -m Tests.System.adopt ${PROGRAM:+--program "$PROGRAM"} --reference "${REFERENCE:-$tools/bin}" "$@"
