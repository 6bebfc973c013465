# The two kinds of test machines: container_* by systemd-nspawn, vm_* with a kernel of their own. To be sourced.
linux=$vm/linux                                            # the kernel as a program (user mode Linux), where there is one

kind_here() { # where this machine has cgroup v2 itself, a container has all that tests look at
  if [ -n "${KIND:-}" ]; then echo "$KIND"
  elif [ -e /sys/fs/cgroup/cgroup.controllers ] || [ ! -x "$linux" ]; then echo container
  else echo vm; fi
}

# --- systemd-nspawn

container_groups() { # the place of machine $1 in each hierarchy of control groups
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then echo "/sys/fs/cgroup/$lan-$1"; return; fi
  for top in /sys/fs/cgroup/*; do
    [ -L "$top" ] || [ ! -e "$top/cgroup.procs" ] || echo "$top/$lan-$1"
  done
}

container_first() { # the machine's systemd
  outer=$(cat "$machines/$1/pid" 2>/dev/null) && pgrep -P "$outer" | head -n 1
}

container_runs() { [ -n "$(container_first "$1")" ]; }

container_start() { # NAME SYSTEM
  root=$machines/$1/root
  [ -d "$root" ] || container_disk "$vm/$2" "$root"
  hostname_files "$root" "$1"
  ip netns add "$lan-$1"
  ip -n "$lan-$1" link set lo up
  ip -n "$lan" link add name "$1" type veth peer name eth0 address "$(lan_hardware "$1")" netns "$lan-$1"
  ip -n "$lan" link set dev "$1" master switch up
  for group in $(container_groups "$1"); do
    mkdir -p "$group"
    case $group in */cpuset/*)
      for file in cpuset.cpus cpuset.mems; do cat "${group%/*}/$file" >"$group/$file"; done ;;
    esac
    for file in memory.max memory.limit_in_bytes; do
      [ -z "${MEMORY:-}" ] || [ ! -e "$group/$file" ] || echo "${MEMORY}M" >"$group/$file"
    done
  done
  # Without `--register=no --keep-unit` the host would have to run systemd.
  SYSTEMD_NSPAWN_API_VFS_WRITABLE=network setsid sh -c '
    for group in $1; do echo $$ >"$group/cgroup.procs"; done; shift; exec "$@"' sh "$(container_groups "$1")" \
    systemd-nspawn --quiet --register=no --keep-unit --boot --directory="$root" --machine="$1" --capability=all \
    --system-call-filter="@keyring bpf pidfd_getfd" --network-namespace-path="/run/netns/$lan-$1" --resolv-conf=off \
    --link-journal=no --console=pipe </dev/null >"$machines/$1/console" 2>&1 &
  echo $! >"$machines/$1/pid"
}

# Programs are hard links, which takes no time: package tools replace them and never write into them.
container_disk() { # SYSTEM FOLDER
  rm -rf "$2.part"
  mkdir "$2.part"
  for top in "$1"/*; do
    case ${top##*/} in
      usr) cp -al "$top" "$2.part/" ;;
      var) mkdir -p "$2.part/var/cache/apt"; cp -al "$top/cache/apt/archives" "$2.part/var/cache/apt/"
        rm -f "$2.part/var/cache/apt/archives/lock"        # a linked lock would be everybody's
        tar -C "$1" --exclude=var/cache/apt/archives -cf - var | tar -C "$2.part" -xpf - ;;
      *) cp -a "$top" "$2.part/" ;;
    esac
  done
  mv "$2.part" "$2"
}

hostname_files() { # FOLDER NAME
  echo "$2" >"$1/etc/hostname"
  printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$2" >"$1/etc/hosts"
}

container_run() { # NAME COMMAND
  nsenter -t "$(container_first "$1")" -a env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
    sh -c "cd; $2" </dev/null
}

# systemd-nspawn makes the controllers of cgroup v1 read-only, which no machine of its own has.
container_settle() { # NAME
  container_run "$1" 'for m in $(awk "\$3 == \"cgroup\" { print \$2 }" /proc/mounts); do mount -o remount,rw,bind $m; done'
}

container_put() { cp "$2" "$machines/$1/root$3"; }         # NAME FILE TARGET

container_stop() { # NAME
  first=$(container_first "$1") || true
  [ -z "$first" ] || kill -KILL "$first"
  if [ -e "$machines/$1/pid" ]; then
    for _ in $(seq 100); do [ -d "/proc/$(cat "$machines/$1/pid")" ] || break; sleep 0.1; done
  fi
  for group in $(container_groups "$1"); do
    [ ! -d "$group" ] || find "$group" -depth -type d -exec rmdir {} \; 2>/dev/null || true
  done
  ip netns delete "$lan-$1" 2>/dev/null || true
  rm -f "$machines/$1/pid"
}

# --- a kernel of its own

vm_runs() { [ -e "$machines/$1/pid" ] && [ -d "/proc/$(cat "$machines/$1/pid")" ]; }

vm_start() { # NAME SYSTEM
  folder=$machines/$1
  mkdir -p "$folder/share"
  ip -n "$lan" tuntap add dev "$1" mode tap 2>/dev/null || true
  ip -n "$lan" link set dev "$1" master switch up
  image=$(system_image "$2")
  TMPDIR=/dev/shm setsid ip netns exec "$lan" "$linux" "ubd0=$folder/disk,$image" "mem=${MEMORY:-2048}M" ncpus=2 seccomp=on \
    root=/dev/ubda rw "vec0:transport=tap,ifname=$1,depth=128,gro=1,mac=$(lan_hardware "$1")" "test-share=$folder/share" \
    con=null con0=null,fd:1 con1=null quiet panic=1 </dev/null >"$folder/console" 2>&1 &
  echo $! >"$folder/pid"
}

vm_settle() { # NAME
  vm_run "$1" "hostname $1; echo $1 >/etc/hostname; printf '127.0.0.1 localhost\n127.0.1.1 $1\n' >/etc/hosts"
}

vm_run() { # NAME COMMAND
  job=$(mktemp -d "$machines/$1/share/job-XXXXXX")
  printf '%s\n' "$2" >"$job/part"; mv "$job/part" "$job/todo"
  until [ -e "$job/code" ]; do
    vm_runs "$1" || fail "$1 has stopped: see $machines/$1/console"
    sleep 0.1
  done
  cat "$job/out"
  code=$(cat "$job/code"); rm -rf "$job"
  return "$code"
}

vm_put() { # NAME FILE TARGET
  cp "$2" "$machines/$1/share/put"
  vm_run "$1" "cp /run/test/put '$3'"
}

vm_stop() { # NAME
  ! vm_runs "$1" || kill -KILL "-$(cat "$machines/$1/pid")"
  rm -rf "$machines/$1/pid" "$machines/$1/share"/*
}
