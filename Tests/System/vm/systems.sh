# The systems of test machines, each made once: a folder, and an image of it for virtual machines. To be sourced.
# Machines have no way to the Internet: their apt finds these packages in its cache.
packages="containerd runc containernetworking-plugins libnftables1 conntrack iproute2 util-linux busybox-static libstdc++6 libgcc-s1 \
libsqlite3-0 zlib1g tzdata wget curl nftables iptables ufw firewalld systemd-resolved libnss-resolve docker.io conmon crun skopeo"

suite_of() { # SYSTEM
  case $1 in
    debian12) echo bookworm ;;
    debian13) echo trixie ;;
    *) fail "the systems are debian12 and debian13, not $1" ;;
  esac
}

make_system() { # SYSTEM
  suite=$(suite_of "$1") root=$vm/$1
  [ "$(cat "$root/made" 2>/dev/null)" != "$packages" ] || return 0
  echo "making $1: some minutes, once" >&2
  mkdir -p "$vm"
  # A mirror may drop a connection.
  fetch_system "$suite" "$root.part" >"$vm/$1.log" 2>&1 || fetch_system "$suite" "$root.part" >>"$vm/$1.log" 2>&1 \
    || { tail -n 10 "$vm/$1.log" >&2; fail "$1 cannot be fetched: see $vm/$1.log"; }
  echo "$packages" >"$root.part/made"
  rm -rf "$root" "$vm/$1.img"; mv "$root.part" "$root"
}

fetch_system() { # SUITE FOLDER: the mounts of debootstrap end with it, also when it is killed
  rm -rf "$2"; mkdir -p "$2/etc/dpkg/dpkg.cfg.d"
  echo force-unsafe-io >"$2/etc/dpkg/dpkg.cfg.d/test-machine"   # dpkg would sync each file, and machines share one disk
  unshare --mount debootstrap --include=dbus,ca-certificates "$1" "$2" && furnish "$2"
}

furnish() { # FOLDER: what an installer leaves, and the packages that tests install
  rm -f "$1/etc/machine-id" "$1/etc/resolv.conf" "$1/etc/apt/apt.conf.d/docker-clean"
  : >"$1/etc/machine-id"
  cp /etc/resolv.conf "$1/etc/resolv.conf"
  chroot "$1" apt-get update && chroot "$1" apt-get install -y --download-only $packages || return 1
  echo "nameserver $router" >"$1/etc/resolv.conf"
  printf '[Match]\nName=eth0 vec0 en*\n[Network]\nDHCP=yes\n' >"$1/etc/systemd/network/lan.network"
  chroot "$1" systemctl enable systemd-networkd
  chroot "$1" systemctl disable systemd-networkd-wait-online
  cp Tests/System/vm/agent.sh "$1/usr/local/sbin/test-agent"
  printf '%s\n' '[Unit]' 'ConditionKernelCommandLine=test-share' '[Service]' 'ExecStart=/bin/bash /usr/local/sbin/test-agent' \
    'KillMode=process' '[Install]' 'WantedBy=multi-user.target' >"$1/etc/systemd/system/test-agent.service"
  chroot "$1" systemctl enable test-agent
}

system_image() { # SYSTEM: prints the disk image of a system
  image=$vm/$1.img
  if [ ! -e "$image" ]; then
    mkfs.ext4 -q -F -d "$vm/$1" "$image.part" 12G >&2
    mv "$image.part" "$image"
  fi
  echo "$image"
}
