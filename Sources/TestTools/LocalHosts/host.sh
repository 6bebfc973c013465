#!/bin/sh
# Makes one host of the development cluster: its cgroups, its namespaces, its root and its pid 1. The program contains
# this file (`HostScript`), and `make up` runs it before the build, so a trial takes the same steps as a real host.
#   host.sh try [FOLDER]                  prints why hosts cannot be made, and fails; see `try`
#   host.sh cgroups                       makes the cgroups $TERN_CGROUP
#   host.sh enter NETWORK run PROGRAM...  becomes the host, in the network namespace at the path NETWORK
# A host is described by TERN_HOST (its name), TERN_CGROUP, TERN_CLONE (the cluster's directory), TERN_DATA (the host's),
# TERN_DNS and TERN_HOSTS (the lines of /etc/hosts). It must never write to the machine's disks outside TERN_CLONE.
# shellcheck disable=SC2016 # Inner shells expand what stands in single quotes.
set -e
# Each step runs in a new shell, which gets this text from the environment: sh -c "$self" host STEP ARGUMENT...
if [ -z "${TERN_HOST_SCRIPT:-}" ]; then
  TERN_HOST_SCRIPT=$(cat "$0")
  export TERN_HOST_SCRIPT PATH="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH"
fi
self='eval "$TERN_HOST_SCRIPT"'
top=/sys/fs/cgroup

is_cgroup_v2() { [ -e $top/cgroup.controllers ]; }

# In a container, the top cgroup is not the machine's root and has processes. If it passed on `cpu` then, the kernel
# would make it "domain threaded", and no process could enter a child. So the processes move into a child first.
empty_top_cgroup() {
  [ -e $top/cgroup.type ] || return 0
  if [ "$(cat $top/cgroup.type)" = "domain threaded" ]; then echo '-cpu -cpuset -pids' >$top/cgroup.subtree_control; fi
  # A process may fork or end meanwhile.
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    pids=$(cat $top/cgroup.procs)
    [ -n "$pids" ] || return 0
    mkdir -p $top/host
    # Processes of other pid namespaces show as 0, which would name the writer.
    for pid in $pids; do [ "$pid" = 0 ] || echo "$pid" 2>/dev/null >$top/host/cgroup.procs || true; done
  done
  echo "the processes in $top cannot be moved into a child" >&2
  return 1
}

# A host begins with new cgroups. Those of a killed one may be frozen, and take no process if its worker has passed
# controllers on. The kernel removes them only when their last process has ended.
remove_old_cgroups() {
  : "${TERN_CGROUP:?}"
  for _ in $(seq 100); do
    [ -d "$top/$TERN_CGROUP" ] || return 0
    errors=$(find "$top/$TERN_CGROUP" -type d -delete 2>&1) || sleep 0.1
  done
  echo "$errors" >&2
  return 1
}

# With cgroup v2 the host's processes get a child too, so that its worker can pass the controllers on to pods.
make_cgroups_v2() {
  remove_old_cgroups
  empty_top_cgroup
  # Once `memory` or `io` is passed on, the kernel lets no further process into the top cgroup.
  for controller in memory io cpu cpuset pids; do
    grep -qw $controller $top/cgroup.controllers || continue
    echo +$controller 2>/dev/null >$top/cgroup.subtree_control || echo "the kernel refuses the controller $controller"
  done
  mkdir -p "$top/$TERN_CGROUP/host"
}

# `tern pause` needs the freezer. A host does without any other hierarchy that is closed to it.
make_cgroups_v1() {
  [ -e $top/freezer/cgroup.procs ] || { echo "$top has neither cgroup v2 nor the freezer of v1" >&2; return 1; }
  mkdir -p "$top/freezer/$TERN_CGROUP"
  for hierarchy in "$top"/*; do
    [ ! -w "$hierarchy/cgroup.procs" ] || mkdir -p "$hierarchy/$TERN_CGROUP"
  done
  # A new cpuset accepts no processes until it has CPUs and memory nodes.
  [ -e "$top/cpuset/$TERN_CGROUP/cpuset.cpus" ] || return 0
  for file in cpuset.cpus cpuset.mems; do cat $top/cpuset/$file >"$top/cpuset/$TERN_CGROUP/$file"; done
}

# exec_in_cgroups COMMAND...: the host's cgroups become the root of the command's cgroup namespace.
exec_in_cgroups() {
  if is_cgroup_v2; then
    echo $$ >"$top/$TERN_CGROUP/cgroup.procs"
    exec unshare --cgroup sh -c 'echo $$ >"$0" && exec "$@"' "$top/$TERN_CGROUP/host/cgroup.procs" "$@"
  fi
  for group in "$top"/*/"$TERN_CGROUP"; do echo $$ >"$group/cgroup.procs"; done
  exec unshare --cgroup "$@"
}

# enter NETWORK STEP ARGUMENT...: runs a step as pid 1 of new namespaces. Without NETWORK, the network is new too.
enter() {
  network=$1; shift
  set -- --pid --mount --uts --ipc --fork --kill-child=SIGKILL --mount-proc --propagation private sh -c "$self" host "$@"
  [ -n "$network" ] || exec_in_cgroups unshare --net "$@"
  exec_in_cgroups nsenter --net="$network" unshare "$@"
}

# layer MOUNT FOLDER: mounts an overlay of the machine's file system in the new root, with its changes below FOLDER.
layer() {
  changes=$2/$(printf %s "$1" | tr / %)
  mkdir -p "$changes/upper" "$changes/work" && ln -sfn "$1" /run/lower &&
    chown --reference="$1" "$changes/upper" && chmod --reference="$1" "$changes/upper" &&
    (cd "$changes" && mount -t overlay -o lowerdir=/run/lower,upperdir=upper,workdir=work overlay "$new$1")
}

# Stores the changes in the host's data directory, where they survive a kill, or in memory if overlayfs cannot write there.
overlay() { layer "$1" "$TERN_DATA/root" 2>/dev/null || layer "$1" /run/overlay; }

# replace_root PROGRAM: the machine's files with the host's own changes on top. /run is empty but for /run/program.
replace_root() {
  mount -t tmpfs -o mode=755 tmpfs /run
  new=/run/root; mkdir $new
  overlay /
  # An overlay ends at a mount point, so each further local file system gets its own. Others may hang, and the state of
  # the machine's services is of no use to a host.
  kinds='ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|tmpfs|overlay'
  # Lists the mount points of these types, parents first. Escapes such as \040 become \0040, for printf %b.
  sed -En 's/\\/\\0/g; s/^[^ ]+ ([^ ]+) ('"$kinds"') .*/\1/p' /proc/mounts | LC_ALL=C sort -u >/run/disks
  while read -r disk; do
    disk=$(printf %b "$disk")
    case $disk/ in
      // | /proc/* | /sys/* | /dev/* | /run/* | /etc/?* | /var/lib/?* | /var/log/?* | "$TERN_CLONE"/*) continue ;;
    esac
    if [ -d "$disk" ] && [ -d "$new$disk" ]; then
      overlay "$disk" || echo "host $TERN_HOST: the machine's $disk is left out"
    fi
  done </run/disks
  mount -t tmpfs -o mode=755 tmpfs $new/run
  # An overlay keeps showing a file that the machine has replaced, but a restart must find the new program. The link is
  # made before the machine's folders are mounted, so that it cannot replace the program itself.
  mkdir $new/run/program; mount --bind -o ro "${1%/*}/" $new/run/program
  mkdir -p "$new${1%/*}"; ln -sfn "/run/program/${1##*/}" "$new$1"
  # `.tern` may be a symbolic link to another disk.
  state=$(readlink -f "$TERN_CLONE/.tern"); case $state in "$TERN_CLONE"/*) state= ;; esac
  for shared in /proc /sys /dev "$TERN_CLONE" ${state:+"$state"}; do
    mkdir -p "$new$shared"; mount --rbind "$shared" "$new$shared"
  done
  mkdir $new/run/machine
  cd $new; pivot_root . run/machine; cd /
  umount -l /run/machine; rmdir /run/machine
  mount --make-rshared /
}

# Mounts /sys anew, so that it shows the host's own devices and cgroups.
mount_sys() {
  if is_cgroup_v2; then mount -t sysfs sysfs /sys; mount -t cgroup2 cgroup2 $top; return; fi
  controllers=$(ls $top)
  mount -t sysfs sysfs /sys
  mount -t tmpfs -o mode=755 tmpfs $top
  for name in $controllers; do
    case $name in
      systemd) mkdir $top/systemd; mount -t cgroup -o none,name=systemd cgroup $top/systemd ;;
      *,*) mkdir "$top/$name"; mount -t cgroup -o "$name" cgroup "$top/$name" ;;
      cpu | cpuacct | cpuset | memory | devices | freezer | blkio | pids | net_cls | net_prio | perf_event | hugetlb | rdma)
        mkdir "$top/$name"
        mount -t cgroup -o "$name" cgroup "$top/$name" 2>/dev/null || rmdir "$top/$name" ;;
    esac
  done
}

# keep FOLDER PATH: the host's PATH is FOLDER of its data directory.
keep() { mkdir -p "$TERN_DATA/$1" "$2"; mount --bind "$TERN_DATA/$1" "$2"; }

# set_up PROGRAM: the work of pid 1 before it starts the program.
set_up() {
  echo "$TERN_HOST" >/proc/sys/kernel/hostname
  replace_root "$1"
  mount_sys
  keep kubelet /var/lib/kubelet; keep pods /var/log/pods; keep containers /var/log/containers; keep cni /etc/cni/net.d
  # A host has none of the machine's network plugins in /opt/cni, unless the machine has no others.
  mkdir -p "$TERN_DATA/plugins/bin"
  if [ -e /opt/cni/bin/ptp ] && [ ! -e /usr/lib/cni/ptp ] && [ ! -e /usr/libexec/cni/ptp ]; then
    for plugin in /opt/cni/bin/*; do
      [ ! -f "$plugin" ] || [ -e "$TERN_DATA/plugins/bin/${plugin##*/}" ] || cp "$plugin" "$TERN_DATA/plugins/bin"
    done
  fi
  keep plugins /opt/cni
  rm -f /etc/resolv.conf; echo "nameserver $TERN_DNS" >/etc/resolv.conf
  printf '127.0.0.1 localhost\n%s\n' "$TERN_HOSTS" >/etc/hosts
  echo 1 >/proc/sys/net/ipv4/ip_forward
}

# run PROGRAM...: pid 1 keeps the program running, and reaps orphans.
run() {
  # With the caller's strict mask, containers would get roots and volumes that only root can read.
  umask 022
  set_up "$1"
  unset TERN_HOST_SCRIPT
  set +e
  child='' stopping=''
  trap 'stopping=1; [ -n "$child" ] && kill -TERM $child' TERM
  while [ -z "$stopping" ]; do
    "$@" & child=$!
    while kill -0 $child 2>/dev/null; do wait $child; code=$?; done
    [ -n "$stopping" ] || { echo "host $TERN_HOST: the process ended with $code; it is started again"; sleep 0.3; }
  done
  exit 0
}

# The steps of `Switch`, in namespaces whose names only this mount namespace has.
try_switch() {
  mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns
  ip netns add switch; ip netns add host
  ip -n switch link add br0 type bridge forward_delay 0
  ip -n switch link add port type veth peer name eth0 netns host
  ip -n switch link set port master br0 up
}

# A container's root needs owners, links and programs that run. Where the folder carries no overlay mount, the worker
# gives it a bind mount of a copy (`Snapshotter`), so this one decides.
try_container_root() {
  mkdir "$TERN_DATA/copy" "$TERN_DATA/rootfs"
  cp /bin/sh "$TERN_DATA/copy/program"; chown 1:1 "$TERN_DATA/copy/program"; ln -s program "$TERN_DATA/copy/sh"
  mount --bind "$TERN_DATA/copy" "$TERN_DATA/rootfs"
  "$TERN_DATA/rootfs/sh" -c :
}

no() { echo "$1"; exit 1; }

# attempt OBSTACLE COMMAND...: if the command fails, ends with the obstacle and the command's last error.
attempt() {
  obstacle=$1; shift
  errors=$("$@" 2>&1) && return
  # Indented lines are advice, and the shell begins its own errors with its name.
  error=$(echo "$errors" | grep -v '^ ' | tail -n 1 | sed 's/^host: [0-9]*: eval: //')
  no "$obstacle${error:+ ($error)}"
}

end_trial() {
  for group in "$top/$TERN_CGROUP/host" "$top/$TERN_CGROUP" "$top"/*/"$TERN_CGROUP"; do
    [ ! -d "$group" ] || rmdir "$group"
  done
  [ -z "$TERN_DATA" ] || rm -rf "$TERN_DATA"
}

# try [FOLDER]: a process enters a host's cgroups and namespaces. With the cluster's FOLDER, which must have `.tern`, a
# whole host is made; that needs the packages of workers. Only the top cgroup stays as `cgroups` leaves it.
try() {
  [ "$(id -u)" = 0 ] || no "you are not root"
  [ $((0x$(sed -n 's/^CapEff:\s*//p' /proc/self/status) >> 12 & 1)) = 1 ] || no "root lacks CAP_NET_ADMIN here"
  command -v unshare >/dev/null || no "the program unshare is missing"
  attempt "root may not make namespaces here" unshare --net --pid --fork --mount-proc true
  # Trials in different pid namespaces may share the cgroups.
  TERN_CGROUP=tern-trial-$(cat /proc/sys/kernel/random/uuid)
  export TERN_CGROUP TERN_HOST=trial TERN_CLONE="${1:-}" TERN_DATA='' TERN_DNS=127.0.0.1 TERN_HOSTS=''
  trap end_trial EXIT; trap 'exit 1' HUP INT TERM
  attempt "root may not make cgroups here" sh -c "$self" host cgroups
  attempt "no process can enter a host's cgroups and namespaces" sh -c "$self" host enter '' idle
  [ -n "$TERN_CLONE" ] || return 0
  TERN_DATA=$TERN_CLONE/.tern/$TERN_CGROUP
  attempt "the cluster's directory takes no files" mkdir "$TERN_DATA"
  attempt "a bridge with a veth pair cannot be made" unshare --mount sh -c "$self" host try-switch
  attempt "a host's file systems cannot be mounted" sh -c "$self" host enter '' try-root
  attempt "the file system of $TERN_CLONE/.tern cannot hold containers" unshare --mount sh -c "$self" host try-container-root
}

step=$1; shift
case $step in
  try) try "$@" ;;
  cgroups) if is_cgroup_v2; then make_cgroups_v2; else make_cgroups_v1; fi ;;
  enter) enter "$@" ;;
  run) run "$@" ;;
  idle) ;;
  try-switch) try_switch ;;
  try-root) set_up "$TERN_DATA/program" ;;
  try-container-root) try_container_root ;;
  *) no "host.sh has no step '$step'" ;;
esac
