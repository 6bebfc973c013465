#!/bin/sh
# `make test-install WHAT="debian13 ufw"`: a stranger's first hour on machines as people have them. Each row of the table is a
# machine, or several (five.sh, flannel.sh); WHAT chooses the rows that have all its words, `all` chooses every row.
set -eu
cd "$(dirname "$0")/../../.."
. Tests/System/vm/lan.sh
rows() {
  cat <<'ROWS'
debian13 plain
debian13 ufw
debian13 firewalld
debian13 nftables
debian13 open-firewall
debian13 new-address
debian13 resolved
debian13 docker
debian13 containerd
debian13 containerd-systemd
debian13 crio
debian13 1gib
debian13 five
debian13 flannel
debian12 plain
debian12 ufw
debian12 firewalld
debian12 nftables
debian12 resolved
debian12 docker
debian12 containerd
debian12 containerd-systemd
ROWS
}
chosen=$(rows)
for word in $*; do [ "$word" = all ] || chosen=$(echo "$chosen" | awk -v "word=$word" '$1 == word || $2 == word'); done
[ -n "$chosen" ] || fail "no row has all of '$*'. The rows: $(rows | paste -sd, | sed 's/,/, /g')"

machine() { # VERB ARGUMENT...: a failure ends the row, since `set -e` has no effect in a condition
  verb=$1; shift
  sh Tests/System/vm/machine.sh "$verb" row "$@" || exit
}

try_row() { # SYSTEM FEATURE
  case $2 in five|flannel) exec sh "Tests/System/vm/$2.sh" "$1" "$package" "$kubectl/kubectl" ;; esac
  if [ "$2" = 1gib ]; then export MEMORY=1024; fi
  machine start "$1"
  machine put "$package" /opt/tern.deb
  machine put "$kubectl/kubectl" /usr/local/bin/kubectl
  for image in hello pause; do machine put "$vm/$image.tar" /opt/$image.tar; done
  if [ "$2" = crio ]; then for program in crio pinns; do machine put "$CRIO/$program" /usr/local/bin/$program; done; fi
  machine put Tests/System/vm/stranger.sh /opt/stranger.sh
  # Only what systemd starts on a container counts for its limit.
  machine run "${MEMORY:+systemd-run --quiet --wait --pipe --setenv=HOME=/root} sh /opt/stranger.sh $2"
  if [ "$2" = nftables ] && [ -e /lib/systemd/system/etcd.service ]; then   # of the package etcd-server
    machine put /lib/systemd/system/etcd.service /opt/etcd.service
    machine put Tests/System/vm/etcd-unit.sh /opt/etcd-unit.sh
    machine run "sh /opt/etcd-unit.sh"
  fi
  case $2 in open-firewall|new-address|crio) ;; *) return 0 ;; esac
  echo "the machine loses its power, and starts again"
  machine stop
  if [ "$2" = new-address ]; then lan_move row; fi
  machine start "$1"
  machine run "sh /opt/stranger.sh $2 restarted"
}

tern_package() { # prints the package of the program; symbols are left out, since they make it slow to copy
  if [ -n "${PACKAGE:-}" ]; then echo "$PACKAGE"; return; fi
  program=${PROGRAM:-.build/release/tern}
  [ -x "$program" ] || [ -n "${PROGRAM:-}" ] || program=.build/debug/tern
  [ -x "$program" ] || fail "the program is missing: run make build first"
  mark=$(stat -Lc %Y-%s "$program")
  if [ "$(cat "$vm/package/mark" 2>/dev/null)" != "$mark" ]; then
    rm -rf "$vm/package"; mkdir -p "$vm/package"
    strip -o "$vm/package/tern" "$program"
    [ ! -x "$program-store-sim" ] || cp "$program-store-sim" "$vm/package/tern-store-sim"
    PROGRAM=$vm/package/tern OUTPUT=$vm/package LEVEL=0 sh packaging/deb.sh >&2
    rm "$vm/package/tern"
    echo "$mark" >"$vm/package/mark"
  fi
  ls "$vm"/package/tern_*.deb
}

mkdir -p "$vm"
package=$(tern_package)
kubectl=$(sh scripts/kubectl.sh .build/tools) || fail "no kubectl 1.31 or later is to be had"
sh Tests/System/install/image.sh "$vm/hello.tar"
IMAGE=registry.k8s.io/pause:3.6 START='["/bin/busybox", "sleep", "2147483647"]' sh Tests/System/install/image.sh "$vm/pause.tar"
# KEEP=1 leaves the last machine running, for a look at a failure.
[ -n "${KEEP:-}" ] || trap 'sh Tests/System/vm/machine.sh remove row' EXIT
trap 'exit 1' INT TERM
failed=
while read -r system feature; do
  echo "=== $system $feature"
  if [ "$feature" = crio ] && [ -z "${CRIO:-}" ]; then
    echo "left out: Debian has no CRI-O. CRIO=FOLDER names a folder with its programs crio and pinns"; continue
  elif [ "$feature" = flannel ] && [ -z "${FLANNEL:-}" ]; then
    echo "left out: FLANNEL=FOLDER names a folder with kube-flannel.yml and its images as *.tar"; continue
  fi
  sh Tests/System/vm/machine.sh remove row
  if (try_row "$system" "$feature") </dev/null; then echo "passed: $system $feature"; else failed="$failed, $system $feature"; fi
done <<ROWS
$chosen
ROWS
[ -z "$failed" ] || fail "these rows failed: ${failed#, }"
