#!/bin/sh
# Removes the development cluster: processes, namespaces, mounts, cgroups, files. Needs no built binary; repeats safely after half-failed starts.
set -u
cd "$(dirname "$0")/.."
here=$(pwd -P)
# A cluster that was moved keeps the names of its first folder. A copy has none of its original's processes.
first=$(cat .tern/directory 2>/dev/null) || first=$here
processes=.tern/run
if [ "$first" != "$here" ] && [ -e "$first/.tern" ]; then first=$here processes=/dev/null; fi
hash=$(printf %s "$first" | sha256sum | cut -c1-6)
# A cluster on loopback, or the files of one that never started, need only their owner.
is_own() { if [ -e .tern/pki ]; then [ -O .tern/pki ]; else ! ls -d /run/netns/tern-$hash-* >/dev/null 2>&1; fi; }
[ "$(id -u)" = 0 ] || is_own || { command -v sudo >/dev/null 2>&1 && exec sudo sh "$0" "$@"; echo "make down: root is needed" >&2; exit 1; }
PATH=$PATH:/usr/sbin:/sbin

cgroups() { for d in /sys/fs/cgroup/tern-$hash-* /sys/fs/cgroup/*/tern-$hash-*; do [ -d "$d" ] && echo "$d"; done; }
# Cgroup v2 lists a process that it cannot name as 0, which `kill` takes for this script's own group.
pids() { cgroups | while read -r d; do find "$d" -name cgroup.procs -exec cat {} + 2>/dev/null; done | grep -vx 0 | sort -un; }

# Hosts that are frozen cannot die: thaw them first.
for f in /sys/fs/cgroup/freezer/tern-$hash-*/freezer.state; do [ -e "$f" ] && echo THAWED > "$f"; done
for f in /sys/fs/cgroup/tern-$hash-*/cgroup.freeze; do [ -e "$f" ] && echo 0 > "$f"; done
for f in $processes/*.pid; do
  [ -e "$f" ] || continue
  pid=$(sed -n 1p "$f"); born=$(sed -n 2p "$f")
  [ -n "$born" ] && [ "$(awk '{sub(/.*\) /,""); print $20}' "/proc/$pid/stat" 2>/dev/null)" = "$born" ] && kill -9 "$pid" "-$pid" 2>/dev/null
done
# A master cannot die while a fault has frozen its small disk.
for store in .tern/m*/store; do mountpoint -q "$store" && fsfreeze -u "$store" 2>/dev/null; done
# The kernel removes a cgroup only when its last process has ended, which it may no longer list.
for i in $(seq 100); do
  list=$(pids); [ -z "$list" ] || kill -9 $list 2>/dev/null
  cgroups | while read -r d; do find "$d" -depth -type d -exec rmdir {} + 2>/dev/null; done
  [ -n "$(cgroups)" ] || break
  sleep 0.1
done
for n in $(ip netns list 2>/dev/null | awk '{print $1}' | grep "^tern-$hash-"); do ip netns delete "$n"; done
# Mounts of containers that a host's namespace did not take with it.
for i in 1 2 3; do awk -v p="$here/.tern/" 'index($2, p) == 1 {print $2}' /proc/mounts | sort -r | while read -r m; do umount -l "$m" 2>/dev/null; done; done
rm -rf .tern
left=$(cgroups; ip netns list 2>/dev/null | grep "tern-$hash-"; [ -e .tern ] && echo .tern)
[ -z "$left" ] || { echo "make down: these are left: $left" >&2; exit 1; }
echo "everything of this cluster is gone"
