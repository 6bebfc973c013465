#!/bin/sh
# Succeeds if this process can make the hosts of a development cluster, and prints the obstacle otherwise. It changes
# nothing. `NamespaceProbe` asks the same for `tern up`.
PATH=$PATH:/usr/sbin:/sbin
no() { echo "$1"; exit 1; }
[ "$(id -u)" = 0 ] || no "you are not root"
[ $((0x$(sed -n 's/^CapEff:\s*//p' /proc/self/status) >> 12 & 1)) = 1 ] || no "root lacks CAP_NET_ADMIN here"
command -v unshare >/dev/null || no "the program unshare is missing"
unshare --net --pid --fork --mount-proc true 2>/dev/null || no "root may not make namespaces here"
[ -w /sys/fs/cgroup/cgroup.procs ] || [ -w /sys/fs/cgroup/freezer/cgroup.procs ] || no "root may not make cgroups here"
