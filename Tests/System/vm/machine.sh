#!/bin/sh
# Test machines as people have them: Debian with systemd as process 1 and an address from DHCP. Nothing of Tern is on them: put the
# package there (`sh packaging/deb.sh` makes it).
#   sh Tests/System/vm/machine.sh start NAME [debian13|debian12]     starts a machine, or starts it again with its disk
#   sh Tests/System/vm/machine.sh run NAME 'COMMAND'                 runs a command there as root; its output and exit code are yours
#   sh Tests/System/vm/machine.sh stop NAME                          takes its power away
#   sh Tests/System/vm/machine.sh remove NAME                        the same, and deletes its disk
#   sh Tests/System/vm/machine.sh list                               names, addresses and kinds
#   sh Tests/System/vm/machine.sh make debian12                      only fetches a system, as the first start does
#   sh Tests/System/vm/machine.sh put NAME FILE /TARGET              copies a file there
# KIND=container: systemd-nspawn, with this machine's kernel and its version of cgroups. KIND=vm: a kernel of its own with cgroup
# v2, which .build/vm/linux must be (user mode Linux: `make ARCH=um` in a Linux source). The machines stand on a switch in a
# network namespace and reach only each other. apt-get installs there what `packages` of systems.sh names.
# MEMORY=1024 limits a machine to so many MiB; a container still shows this machine's in /proc/meminfo.
# Needs root, debootstrap, systemd-container, dnsmasq-base and iproute2.
set -eu
cd "$(dirname "$0")/../../.."
PATH=$PATH:/usr/sbin:/sbin
. Tests/System/vm/lan.sh
. Tests/System/vm/systems.sh
. Tests/System/vm/kinds.sh
[ "$(id -u)" = 0 ] || fail "root is needed to start machines: run it with sudo"

start() { # NAME [SYSTEM]
  name=$1 system=${2:-debian13}
  case $name in ''|*[!a-z0-9-]*|????????????*) fail "a name has at most 11 letters a to z and digits: '$name'" ;; esac
  folder=$machines/$name
  if [ -e "$folder/kind" ]; then kind=$(cat "$folder/kind"); else kind=$(kind_here); fi
  ! "${kind}_runs" "$name" || fail "$name runs already"
  new=; [ -d "$folder" ] || new=yes
  [ -z "$new" ] || make_system "$system"
  mkdir -p "$folder"; echo "$kind" >"$folder/kind"; [ -z "$new" ] || echo "$system" >"$folder/system"
  lan_on; lan_port "$name"
  "${kind}_start" "$name" "$(cat "$folder/system")"
  wait_for_systemd "$name"
  "${kind}_settle" "$name"
  echo "$name runs: $kind, $(cat "$folder/system"), $(lan_address "$name")"
}

run() { # NAME COMMAND
  [ -e "$machines/$1/kind" ] || fail "there is no machine $1: start it first"
  kind=$(cat "$machines/$1/kind")
  "${kind}_runs" "$1" || fail "$1 does not run: start it first"
  "${kind}_run" "$1" "$2"
}

stop() { # NAME
  [ -e "$machines/$1/kind" ] || return 0
  "$(cat "$machines/$1/kind")_stop" "$1"
  lan_unplug "$1"
}

wait_for_systemd() { # NAME
  for _ in $(seq 600); do
    case $(run "$1" 'systemctl is-system-running' 2>/dev/null || true) in running|degraded) return ;; esac
    sleep 0.5
  done
  fail "$1 does not start: see $machines/$1/console"
}

put() { # NAME FILE TARGET: copies a file to a machine
  "$(cat "$machines/$1/kind")_put" "$1" "$2" "$3"
}

list() {
  for folder in "$machines"/*/; do
    [ -e "$folder/kind" ] || continue
    name=$(basename "$folder"); kind=$(cat "$folder/kind")
    state=stopped; ! "${kind}_runs" "$name" || state=$(lan_address "$name")
    echo "$name $kind $(cat "$folder/system") $state"
  done
}

command=${1:-}
[ $# = 0 ] || shift
case $command in
  start|run|stop|put) "$command" "$@" ;;
  remove) stop "$1"; rm -rf "${machines:?}/$1" "$vm/dhcp/$1" ;;
  list) list ;;
  make) make_system "$1" ;;
  *) sed -n '2,15s/^# \{0,1\}//p' "$0"; exit 2 ;;
esac
