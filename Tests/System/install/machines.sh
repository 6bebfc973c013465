# Machines for `make test-install`, to be sourced in the clone's folder: each is a bare Debian system that systemd-nspawn boots
# from a folder of its own. A switch in a network namespace joins them; no machine reaches the host's network.
# A machine outside 10.99.0.0/24 has a network of its own, and the switch's namespace is its router, at the address .254.
work=$PWD/.build/install${INSTANCE:+/$INSTANCE}
base=$PWD/.build/install/base
tag=ti-$(printf %s "$work" | sha256sum | cut -c1-6)      # two clones or instances do not collide
client=10.99.0.254                                       # the switch's own address, where kubectl runs

fail() { echo "make test-install: $*" >&2; exit 1; }

cgroups() { # the place of machine $1 in each hierarchy
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then echo "/sys/fs/cgroup/$tag-$1"; return; fi
  for top in /sys/fs/cgroup/*; do
    [ -L "$top" ] || [ ! -e "$top/cgroup.procs" ] || echo "$top/$tag-$1"
  done
}

switch_on() {
  ip netns add "$tag"
  ip -n "$tag" link set lo up
  # Without an address of its own, the switch would change it with its ports.
  ip -n "$tag" link add switch address 02:54:00:00:00:fe type bridge forward_delay 0
  ip -n "$tag" address add "$client/24" dev switch
  ip -n "$tag" link set switch up
}

boot() { # NAME ADDRESS: starts a machine from its folder, or from a copy of the bare system
  name=$1 address=$2 root=$work/$1 router=${2%.*}.254
  if [ ! -d "$root" ]; then
    cp -a --reflink=auto "$base" "$root"
    echo "$name" >"$root/etc/hostname"
    printf '127.0.0.1 localhost\n%s %s\n' "$address" "$name" >"$root/etc/hosts"
  fi
  ip netns add "$tag-$name"
  ip -n "$tag-$name" link set lo up
  ip -n "$tag" link add "$name" type veth peer name eth0 netns "$tag-$name"
  if [ "$router" = "$client" ]; then
    ip -n "$tag" link set "$name" master switch up
  else
    ip netns exec "$tag" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
    ip -n "$tag" address add "$router/24" dev "$name"
    ip -n "$tag" link set "$name" up
  fi
  ip -n "$tag-$name" address add "$address/24" dev eth0
  ip -n "$tag-$name" link set eth0 up
  ip -n "$tag-$name" route add default via "$router"   # programs outside pods reach Services through it
  for group in $(cgroups "$name"); do
    mkdir -p "$group"
    case $group in */cpuset/*)
      for file in cpuset.cpus cpuset.mems; do cat "${group%/*}/$file" >"$group/$file"; done ;;
    esac
  done
  # Without `--register=no --keep-unit` the host would have to run systemd.
  SYSTEMD_NSPAWN_API_VFS_WRITABLE=network setsid sh -c '
    for group in $1; do echo $$ >"$group/cgroup.procs"; done; shift; exec "$@"' sh "$(cgroups "$name")" \
    systemd-nspawn --quiet --register=no --keep-unit --boot --directory="$root" --machine="$name" --capability=all \
    --system-call-filter="@keyring bpf pidfd_getfd" --network-namespace-path="/run/netns/$tag-$name" --resolv-conf=off \
    ${shared:+--bind="$shared:/shared"} --link-journal=no --console=pipe </dev/null >"$work/$name.log" 2>&1 &
  echo $! >"$work/$name.pid"
  for _ in $(seq 120); do
    state=$(on "$name" systemctl is-system-running 2>/dev/null) || true
    # cloud-init may wait for other machines, and the boot is not over until then.
    [ "$state" != starting ] || [ ! -e "$root/var/lib/cloud/seed" ] || state=running
    case $state in running|degraded) break ;; esac
    sleep 0.5
  done
  case $state in running|degraded) ;; *) fail "$name does not start: see $work/$name.log" ;; esac
  # systemd-nspawn makes the controllers of cgroup v1 read-only, which no machine of its own has.
  on "$name" sh -c 'for m in $(awk "\$3 == \"cgroup\" { print \$2 }" /proc/mounts); do mount -o remount,rw,bind $m; done'
}

first_process() { # the machine's systemd
  outer=$(cat "$work/$1.pid" 2>/dev/null) && pgrep -P "$outer" | head -n 1
}

on() { # NAME COMMAND...: runs a command on a machine, as its root
  target=$(first_process "$1"); shift
  [ -n "$target" ] || return 1
  nsenter -t "$target" -a env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
    DEBIAN_FRONTEND=noninteractive "$@"
}

power_off() { # NAME: ends everything on it at once
  [ -e "$work/$1.pid" ] || return 0
  ip -n "$tag" link delete dev "$1" 2>/dev/null || true
  ip netns delete "$tag-$1" 2>/dev/null || true
  target=$(first_process "$1") || true
  [ -z "$target" ] || kill -KILL "$target"
  for _ in $(seq 100); do [ -d "/proc/$(cat "$work/$1.pid")" ] || break; sleep 0.1; done
  for group in $(cgroups "$1"); do
    [ ! -d "$group" ] || find "$group" -depth -type d -exec rmdir {} \; 2>/dev/null || true
  done
  rm -f "$work/$1.pid"
}

began=$(date +%s)
step() { echo "[$(($(date +%s) - began))s] $*"; }
# kubectl on a fourth machine, with the kubeconfig that machine $server has.
server=one
kubectl() { ip netns exec "$tag" kubectl --kubeconfig "$work/$server/etc/tern/kubeconfig" "$@"; }
everywhere() { # COMMAND...: on all machines at once
  for name in one two three; do on "$name" "$@" >"$work/$name.out" 2>&1 & eval "$name=\$!"; done
  for name in one two three; do
    eval "wait \$$name" || { cat "$work/$name.out" >&2; fail "on $name: $*"; }
  done
}
eventually() { # SECONDS COMMAND...
  end=$(($(date +%s) + $1)); shift
  until "$@" >"$work/last.out" 2>&1; do
    [ "$(date +%s)" -lt $end ] || { cat "$work/last.out" >&2; fail "not in time: $*"; }
    sleep 1
  done
}
