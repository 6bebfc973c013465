#!/bin/sh
# Starts an emulated arm64 machine with Debian 13, systemd and memory pages of 16 KiB, as a Raspberry Pi 5 has them,
# and runs guest.sh there with the package $1. The machine has no network beyond itself.
set -eu
cd "$(dirname "$0")/../../.."
. packaging/arm64/debian.sh
work=$PWD/.build/arm64/machine root=$PWD/.build/arm64/machine/root

# The packages are only unpacked, because their scripts would take long under emulation. dpkg is told that they are there.
make_root() {
  fetch_lists "$work/fetched" arm64 trixie
  apart apt-get -y --download-only --no-install-recommends install '?essential' systemd systemd-sysv dbus kmod procps \
    mawk mount libsqlite3-0 zlib1g libstdc++6 tzdata containerd runc containernetworking-plugins libnftables1 conntrack \
    iproute2 ca-certificates busybox-static kubectl >/dev/null
  kernel=$(apart apt-cache depends linux-image-arm64-16k | sed -n 's/.*Depends: \(linux-image-.*\)/\1/p')
  (cd "$fetched/wanted" && apart apt-get download "$kernel")
  rm -rf "$root"
  mkdir -p "$root/usr/bin" "$root/usr/sbin" "$root/usr/lib" "$root/var/lib/dpkg/info"
  for name in bin sbin lib; do ln -s usr/$name "$root/$name"; done
  unpack "$fetched/wanted" "$root"
  for package in "$fetched"/wanted/*.deb; do
    dpkg-deb --field "$package" | sed '1a Status: install ok installed'; echo
    : >"$root/var/lib/dpkg/info/$(dpkg-deb --field "$package" Package).list"
  done >"$root/var/lib/dpkg/status"
  for name in passwd group; do cp "$root/usr/share/base-passwd/$name.master" "$root/etc/$name"; done
  ln -s mawk "$root/usr/bin/awk"
  echo pi >"$root/etc/hostname"
  echo '127.0.0.1 localhost' >"$root/etc/hosts"
  echo 'nameserver 192.0.2.1' >"$root/etc/resolv.conf"
  echo 0123456789abcdef0123456789abcdef >"$root/etc/machine-id"
  cat >"$root/etc/systemd/system/check.service" <<'UNIT'
[Unit]
Wants=dbus.service
[Service]
ExecStart=/bin/sh -c 'sh /opt/guest.sh; echo "ended with $?"; systemctl poweroff --force --force'
StandardOutput=tty
TTYPath=/dev/ttyAMA0
UNIT
  depmod -b "$root" "$(ls "$root/usr/lib/modules")"
  rm -rf "$fetched"
  : >"$work/complete"
}

make_initrd() {
  early=$work/early release=$(ls "$root/usr/lib/modules")
  rm -rf "$early"; mkdir -p "$early/dev" "$early/root"
  cp "$root/usr/bin/busybox" "$early/"
  {
    echo '#!/busybox sh'
    modprobe -d "$root" -S "$release" -a --show-depends virtio_pci virtio_blk crc32c_generic ext4 \
      | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
        xz -dcf "$module" >"$early/$(basename "$module" .xz)"
        echo "/busybox insmod /$(basename "$module" .xz)"
      done
    echo '/busybox mount -t devtmpfs dev /dev; /busybox mount -t ext4 /dev/vda /root'
    echo 'exec /busybox switch_root /root /usr/lib/systemd/systemd --unit=check.service'
  } >"$early/init"
  chmod 755 "$early/init"
  (cd "$early" && find . | cpio --quiet -o -H newc) >"$work/initrd"
}

mkdir -p "$work"
[ -e "$work/complete" ] || { echo "making a Debian system, once"; make_root; }
make_initrd
mkdir -p "$root/opt"
cp "$1" "$root/opt/tern.deb"
cp Tests/System/arm64/guest.sh "$root/opt/"
BUSYBOX=$root/usr/bin/busybox ARCHITECTURE=arm64 sh Tests/System/install/image.sh "$root/opt/hello.tar"
rm -f "$work/disk"
mkfs.ext4 -q -d "$root" "$work/disk" 8G >/dev/null

timeout "${VM_SECONDS_MAX:-3000}" qemu-system-aarch64 -machine virt -cpu cortex-a76 -smp 2 -m 3072 -nographic -no-reboot \
  -nic none -kernel "$root"/boot/vmlinuz-* -initrd "$work/initrd" -append 'console=ttyAMA0 quiet panic=-1' \
  -drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci </dev/null | tee "$work/console.log"
rm -f "$work/disk"
tr -d '\r' <"$work/console.log" | grep -q '^ended with 0$' || fail "the test in the machine failed: see $work/console.log"
