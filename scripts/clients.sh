#!/bin/sh
# Puts clients that tests run into the folder $1: `helm`, `traefik`, `coredns` and `kube-apiserver`, the machine's own or
# conda-forge's, and `kopf` with Python's official client for Kubernetes, from PyPI. Each is fetched once. For a client that cannot
# be had there is a line on standard error; its tests are then left out.
set -u
mkdir -p "$1"
folder=$(cd "$1" && pwd)

works() { "$@" >/dev/null 2>&1; }
missing() { echo "$1; its tests are left out" >&2; }

# Package $2 of conda-forge has program $1, which prints its version with the argument $3.
conda() {
  if works "$1" "$3" || works "$folder/$1" "$3"; then return; fi
  if command -v micromamba >/dev/null 2>&1; then
    rm -rf "$folder/conda-$1"
    timeout 180 micromamba create -y -q -p "$folder/conda-$1" --override-channels -c conda-forge "$2" >&2 \
      && ln -sfn "conda-$1/bin/$1" "$folder/$1" || missing "$1 could not be fetched from conda-forge"
  else missing "there is no $1 on PATH, and no micromamba to fetch it from conda-forge"; fi
}
conda helm kubernetes-helm version
conda traefik traefik version
conda coredns coredns -version
conda kube-apiserver kubernetes-server --version

# An environment of its own, without a pip inside: Debian's Python cannot put one there without further packages.
kopf() {
  rm -rf "$folder/python"
  python3 -m venv --without-pip "$folder/python" || return 1
  timeout 300 python3 -m pip --python "$folder/python/bin/python3" install -q --no-compile --disable-pip-version-check \
    kopf==1.45.2 kubernetes==37.0.3 || return 1
  ln -sfn python/bin/kopf "$folder/kopf"
}
works "$folder/kopf" --version || kopf >&2 || missing "kopf could not be fetched from PyPI"
