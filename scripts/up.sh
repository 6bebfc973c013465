#!/bin/sh
# Brings the development cluster up: checks what is needed, installs what is missing, builds, starts. May be interrupted and repeated.
set -eu
cd "$(dirname "$0")/.."
start=$(date +%s)
stage() { printf '[%3ds] %s\n' $(($(date +%s) - start)) "$*"; }
fail() { echo "make up: $*" >&2; exit 1; }

sh scripts/preflight.sh .tern .tern/log
# Swift's own programs may lack a library.
swift --version >/dev/null 2>&1 || sh scripts/packages.sh compile || fail "Swift does not run, and these packages are missing"
answer=$(swift --version 2>&1) || fail "Swift does not run: $answer"
version=$(echo "$answer" | sed -n 's/.*Swift version \([0-9][0-9.]*\).*/\1/p' | head -1)
case $version in 6.[2-9]*|6.[1-9][0-9]*|[7-9].*) ;; *) fail "Swift 6.2 or later is needed; found $version" ;; esac
. scripts/kind.sh

# The first trial needs no packages, so that none is installed for hosts that cannot be made.
try_hosts() {
  obstacle=$($sudo sh scripts/namespaces.sh) || return 1
  obstacle="the packages above are missing"
  sh scripts/packages.sh build || return 1
  [ -e .tern/port ] || obstacle=$($sudo sh scripts/namespaces.sh "$(pwd -P)")
}

# A cluster on loopback belongs to the user who started it. Any other one gets root where root can make its hosts.
mkdir -p .tern/log .tern/bin
sudo='' notice=''
if grep -qs ^loopback .tern/shape || echo " $* " | grep -q ' --loopback '; then
  notice="The masters run on loopback."
else
  if [ "$(id -u)" != 0 ] && command -v sudo >/dev/null 2>&1 && sudo true; then sudo=sudo; fi
  if ! try_hosts; then
    [ ! -e .tern/port ] || fail "the hosts of the cluster in .tern are namespaces, which cannot be made, because $obstacle"
    if echo " $* " | grep -qE ' --(workers[ =]+[1-9]|master-workers|worker-options)'; then
      fail "workers cannot run here, because $obstacle: leave out their options"
    fi
    sudo='' notice="Workers cannot run here, because $obstacle. The masters run on loopback."
    set -- --loopback "$@"
  fi
fi
if [ -n "$notice" ]; then
  stage "$notice"
  sh scripts/packages.sh compile || fail "nothing was built, because these packages are missing"
fi

command -v kubectl >/dev/null 2>&1 || [ -x .tern/bin/kubectl ] || stage "Fetching kubectl"
sh scripts/kubectl.sh .tern/bin >/dev/null || stage "Going on without kubectl: install 1.31 or later yourself"

compiler=$(sh scripts/compiler.sh)
case $compiler in *"not tested"*) stage "$compiler" ;; esac
stage "Making the $kind build with Swift $version"
if [ ! -x $programs/tern ]; then
  minutes="about 12"; [ $kind = quick ] || minutes="about 35"
  stage "The first one compiles some 65 modules, in $minutes minutes on 2 cores, and takes 2 GB of disk."
fi
sh scripts/compile.sh .tern/log/build.log $kind --product tern
stage "Built${notice:+. $notice}"
exec ${sudo:+sh scripts/sudo.sh} $programs/tern up ${TERN_IP_FAMILIES:+--ip-families "$TERN_IP_FAMILIES"} "$@"
