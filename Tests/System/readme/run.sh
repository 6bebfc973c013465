#!/bin/sh
## run the README's commands in a bare Debian: WHAT=user BUILT=1
# `make test-system NAME=readme`: runs the README's commands as they stand, without pauses, in a bare Debian system. The
# system has this machine's Swift, make, and what Debian's installer adds. It shares the machine's network, for apt and
# git.
#   run.sh [root] [user]   who types the commands: root, or an ordinary user with sudo. The default is both, in turn.
# Each gets a new system, but the second keeps the first one's `.build`. With BUILT=1 the first gets this clone's.
# LEND="FILE FOLDER ..." shows these paths of the machine inside, such as a kubectl or git's mirror if it is offline.
set -eu
cd "$(dirname "$0")/../../.."
PATH=$PATH:/usr/sbin:/sbin
work=$PWD/.build/readme
fail() { echo "make test-system NAME=readme: $*" >&2; exit 1; }

# What Swift's own programs load. The packages that building needs are left to `make up`.
for_swift=libcurl4,libedit2,libncurses6,libsqlite3-0,libxml2
from_installer=busybox,initramfs-tools,sudo,locales,console-setup

make_base() {
  [ ! -e "$work/base" ] || return 0
  echo "making a bare Debian system, once"
  rm -rf "$work/base.part"
  mkdir -p "$work/base.part/etc/dpkg/dpkg.cfg.d"
  echo force-unsafe-io >"$work/base.part/etc/dpkg/dpkg.cfg.d/test-machine"
  unshare --mount debootstrap --include="make,$for_swift,$from_installer" bookworm "$work/base.part" \
    >"$work/debootstrap.log" 2>&1 || fail "debootstrap failed: see $work/debootstrap.log"
  mv "$work/base.part" "$work/base"
}

# The lines of the README's blocks of `sh`, and the typed lines of its blocks of `console`.
commands() {
  awk '/^```/ { block = substr($0, 4); next } block == "sh" { print } block == "console" && sub(/^\$ /, "")' README.md
}

script() {
  echo "set -e; TIMEFORMAT='%0R s, CPU %0U + %0S s'; cd \"\$1\"; trap 'make down' EXIT"
  { commands; echo 'kubectl rollout status deployment/web --timeout=120s'; } | while IFS= read -r line; do
    printf 'cat <<"LINE"\n$ %s\nLINE\ntime {\n%s\n}\n' "$line" "$line"
  done
}

try() { # root|user
  root=$work/system
  rm -rf "$root"
  cp -a "$work/base" "$root"
  cp /etc/resolv.conf /etc/hosts "$root/etc/"
  # The clone keeps its path, since a build is valid only there.
  mkdir -p "$root$PWD"
  git ls-files -z --cached --others --exclude-standard | tar --null -T - --ignore-failed-read --format=posix -c \
    | tar -x -C "$root$PWD"
  mv "$work/build" "$root$PWD/.build"
  script >"$root/srv/commands"
  echo "the README's commands, as $1; their output goes to $work/$1.log"
  status=0
  # When the first process of this process namespace ends, the kernel ends all others.
  unshare --mount --pid --uts --ipc --fork --kill-child sh Tests/System/readme/enter.sh "$root" "$1" "$PWD" </dev/null \
    >"$work/$1.log" 2>&1 || status=$?
  mv "$root$PWD/.build" "$work/build"
  grep -aE '^\$ |^[0-9]+ s, CPU |^[0-9]+ passed, ' "$work/$1.log" || true
  [ $status = 0 ] || { tail -n 30 "$work/$1.log" >&2; fail "as $1, a command failed"; }
  rm -rf "$root"
}

[ "$(id -u)" = 0 ] || fail "root is needed to make the system: run it with sudo"
[ $# != 0 ] || set -- root user
for who in "$@"; do case $who in root | user) ;; *) fail "WHAT is root or user, not $who" ;; esac; done
for word in 'make up' 'make test' 'tern kill' 'tern drill'; do
  commands | grep -q "^$word" || fail "the README has no command that begins with '$word'"
done
sh scripts/packages.sh readme
mkdir -p "$work"
rm -rf "$work/build"
mkdir "$work/build"
[ -z "${BUILT:-}" ] || find .build -mindepth 1 -maxdepth 1 ! -name readme ! -name compose ! -name install ! -name vm \
  ! -name tools -exec cp -a -t "$work/build" {} +
make_base
for who in "$@"; do try "$who"; done
echo "everything passed"
