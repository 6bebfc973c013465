#!/bin/sh
## try a kernel with cgroup v2 and systemd; needs make build
# `make test-system NAME=vm`: the development cluster, and a master with a worker of its own, in a virtual machine with
# systemd and cgroup v2. Many machines that run containers have cgroup v2, containers and build machines often have not:
# this test brings its own kernel. Everything stands below .build/vm; an image that was made once is used again. KVM is
# used when this user may open /dev/kvm.
set -eu
cd "$(dirname "$0")/../../.."
PATH=$PATH:/usr/sbin:/sbin
vm=.build/vm
program=${TERN:-.build/release/tern}
fail() { echo "make test-system NAME=vm: $*" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail "root is needed to make the machine's file system: run it with sudo"
[ -x "$program" ] || fail "$program is missing: run make build first"
sh scripts/packages.sh vm
kubectl=$(sh scripts/kubectl.sh .build/tools) || fail "no kubectl 1.31 or later is to be had"

mkdir -p $vm
if [ ! -e $vm/root.img ]; then
  echo "making a Debian system: some minutes, once"
  rm -rf $vm/root
  debootstrap --variant=minbase --include=systemd,systemd-sysv,linux-image-amd64,containerd,runc,\
containernetworking-plugins,nftables,conntrack,iproute2,busybox-static,libsqlite3-0,zlib1g,libnftables1,procps,kmod,\
ca-certificates bookworm $vm/root >$vm/debootstrap.log 2>&1 || { tail -n 5 $vm/debootstrap.log >&2; fail "debootstrap failed"; }
  cp $vm/root/boot/vmlinuz-* $vm/vmlinuz
  cp $vm/root/boot/initrd.img-* $vm/initrd
  cat >$vm/root/etc/systemd/system/check.service <<'UNIT'
[Unit]
Description=The test that this machine was started for
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'mkdir -p /opt/test && mount -o ro /dev/vdb /opt/test && sh /opt/test/check.sh; echo "ended with $?"; systemctl poweroff --force'
StandardOutput=tty
StandardError=tty
TTYPath=/dev/ttyS0
[Install]
WantedBy=multi-user.target
UNIT
  ln -sf ../check.service $vm/root/etc/systemd/system/multi-user.target.wants/check.service
  ln -sf /dev/null $vm/root/etc/systemd/system/containerd.service
  ln -sf /dev/null $vm/root/etc/systemd/system/serial-getty@ttyS0.service
  echo vm >$vm/root/etc/hostname
  mkfs.ext4 -q -F -d $vm/root $vm/root.img.part 6G
  mv $vm/root.img.part $vm/root.img
  rm -rf $vm/root
fi

# What is tested stands on a disk of its own, made anew each time.
rm -rf $vm/test; mkdir -p $vm/test/wireguard
cp "$program" $vm/test/tern
cp "$kubectl/kubectl" $vm/test/kubectl
# This folder is not on the machine's PATH, because a step hides the only copy of the program.
cp "$(command -v wg)" $vm/test/wireguard/
cp Tests/System/vm/check.sh Tests/System/vm/cgroups.sh Tests/System/encryption/encryption.sh $vm/test/
mkfs.ext4 -q -F -d $vm/test $vm/test.img 1G

# KVM within a virtual machine may stop as soon as the kernel begins: it is used only where a kernel says a word within seconds.
speed="-accel tcg"
if [ -r /dev/kvm ] && [ -w /dev/kvm ] && timeout 10 qemu-system-x86_64 -accel kvm -cpu host -m 512 -nographic -no-reboot \
  -nic none -kernel $vm/vmlinuz -append "console=ttyS0 panic=-1" </dev/null 2>/dev/null | grep -q 'Linux version'; then
  speed="-accel kvm -cpu host"
fi
echo "starting the virtual machine ($speed)"
timeout --foreground "${VM_SECONDS_MAX:-2400}" qemu-system-x86_64 $speed -smp 2 -m 4096 -nographic -no-reboot -nic none \
  -kernel $vm/vmlinuz -initrd $vm/initrd -append "root=/dev/vda rw console=ttyS0 quiet" \
  -drive file=$vm/root.img,format=raw,if=virtio,snapshot=on -drive file=$vm/test.img,format=raw,if=virtio,readonly=on \
  </dev/null | tee $vm/console.log
tr -d '\r' <$vm/console.log | grep -q '^ended with 0$' || fail "the test in the machine failed; its console is in $vm/console.log"
