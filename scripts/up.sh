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
. scripts/kind.sh

# A cluster on loopback belongs to the user who started it. Any other one gets root where root can make its hosts.
sudo='' needs=compile
if grep -qs ^loopback .tern/shape || echo " $* " | grep -q ' --loopback '; then
  stage "The masters will run on loopback."
elif obstacle=$(sh scripts/namespaces.sh); then
  needs=build
elif [ "$(id -u)" != 0 ] && command -v sudo >/dev/null 2>&1 && sudo sh scripts/namespaces.sh; then
  sudo=sudo needs=build
elif [ -e .tern/port ]; then
  fail "the hosts of the cluster in .tern are namespaces, which need root, but $obstacle"
else
  stage "Namespaces cannot be made, because $obstacle. The masters will run on loopback, without workers: containers need root."
fi

sh scripts/packages.sh $needs || fail "nothing was built, because these packages are missing"

mkdir -p .tern/log .tern/bin
command -v kubectl >/dev/null 2>&1 || [ -x .tern/bin/kubectl ] || stage "Fetching kubectl"
sh scripts/kubectl.sh .tern/bin >/dev/null || stage "Going on without kubectl: install 1.31 or later yourself"

stage "Making the $kind build with Swift $version"
if [ ! -x $programs/tern ]; then
  minutes="about 12"; [ $kind = quick ] || minutes="about 35"
  stage "The first one compiles some 65 modules, in $minutes minutes on 2 cores, and takes 2 GB of disk."
fi
sh scripts/compile.sh .tern/log/build.log $kind --product tern
stage "Built"
exec $sudo $programs/tern up ${TERN_IP_FAMILIES:+--ip-families "$TERN_IP_FAMILIES"} "$@"
