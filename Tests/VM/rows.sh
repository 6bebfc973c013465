#!/bin/sh
# `make test-install WHAT="debian13 ufw"`: a stranger's first hour on machines as people have them. Each row of the table is a
# machine, or five (five.sh); WHAT chooses the rows that have all its words, `all` chooses every row.
set -eu
cd "$(dirname "$0")/../.."
. Tests/VM/lan.sh
rows() {
  cat <<'ROWS'
debian13 plain
debian13 ufw
debian13 firewalld
debian13 nftables
debian13 resolved
debian13 docker
debian13 containerd
debian13 containerd-systemd
debian13 1gib
debian13 five
debian13 five-nftables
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

machine=row
try_row() { # SYSTEM FEATURE
  case $2 in five*) exec sh Tests/VM/five.sh "$1" "$2" "$package" "$kubectl/kubectl" ;; esac
  if [ "$2" = 1gib ]; then export MEMORY=1024; fi
  sh Tests/VM/machine.sh start $machine "$1"
  sh Tests/VM/machine.sh put $machine "$package" /opt/tern.deb
  sh Tests/VM/machine.sh put $machine "$kubectl/kubectl" /usr/local/bin/kubectl
  for image in hello pause; do sh Tests/VM/machine.sh put $machine "$vm/$image.tar" /opt/$image.tar; done
  sh Tests/VM/machine.sh put $machine Tests/VM/stranger.sh /opt/stranger.sh
  # Only what systemd starts on a container counts for its limit.
  sh Tests/VM/machine.sh run $machine "${MEMORY:+systemd-run --quiet --wait --pipe --setenv=HOME=/root} sh /opt/stranger.sh $2"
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
    PROGRAM=$vm/package/tern OUTPUT=$vm/package LEVEL=0 sh packaging/deb.sh >&2
    rm "$vm/package/tern"
    echo "$mark" >"$vm/package/mark"
  fi
  ls "$vm"/package/tern_*.deb
}

mkdir -p "$vm"
package=$(tern_package)
kubectl=$(sh Sources/tern/Scripts/kubectl.sh .build/tools) || fail "no kubectl 1.31 or later is to be had"
sh Tests/Install/image.sh "$vm/hello.tar"
IMAGE=registry.k8s.io/pause:3.6 START='["/bin/busybox", "sleep", "2147483647"]' sh Tests/Install/image.sh "$vm/pause.tar"
trap 'sh Tests/VM/machine.sh remove $machine' EXIT
trap 'exit 1' INT TERM
failed=
while read -r system feature; do
  echo "=== $system $feature"
  sh Tests/VM/machine.sh remove $machine
  if (try_row "$system" "$feature") </dev/null; then echo "passed: $system $feature"; else failed="$failed, $system $feature"; fi
done <<ROWS
$chosen
ROWS
[ -z "$failed" ] || fail "these rows failed: ${failed#, }"
