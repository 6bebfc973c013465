#!/bin/sh
# Brings the development cluster up: checks what is needed, installs what is missing, builds, starts. May be interrupted and repeated.
set -eu
cd "$(dirname "$0")/.."
start=$(date +%s)
stage() { printf '[%3ds] %s\n' $(($(date +%s) - start)) "$*"; }
fail() { echo "make up: $*" >&2; exit 1; }

command -v swift >/dev/null 2>&1 || fail "swift is not on PATH; Swift 6.2 or later is needed (https://www.swift.org/install/linux/)"
version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9][0-9.]*\).*/\1/p' | head -1)
case $version in 6.[2-9]*|6.[1-9][0-9]*|[7-9].*) ;; *) fail "Swift 6.2 or later is needed; found $version" ;; esac
built=no; [ -x .build/release/tern ] && built=yes
if [ $built = no ]; then
  stage "Swift $version found. The first build takes 20 to 30 minutes on 2 cores and 2 GB of disk; later ones seconds."
else stage "Swift $version found."; fi

sudo=
if [ "$(id -u)" != 0 ]; then
  command -v sudo >/dev/null 2>&1 || fail "root is needed for network namespaces, and sudo is not there: run this as root"
  sudo=sudo
fi

sh scripts/packages.sh build || fail "the cluster needs these packages"

mkdir -p .tern/log .tern/bin
command -v kubectl >/dev/null 2>&1 || [ -x .tern/bin/kubectl ] || stage "Fetching kubectl"
sh scripts/kubectl.sh .tern/bin >/dev/null || stage "Going on without kubectl: install 1.31 or later yourself"

stage "Building"
build() { sh scripts/build.sh release --product "$1"; }
if ! { build tern && build tern-store-sim; } >.tern/log/build.log 2>&1; then
  grep -E 'error:' .tern/log/build.log | sort -u | head -20 >&2
  fail "the build failed; the whole output is in .tern/log/build.log"
fi
stage "Built"
exec $sudo .build/release/tern up ${TERN_IP_FAMILIES:+--ip-families "$TERN_IP_FAMILIES"}
