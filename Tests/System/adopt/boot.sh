#!/bin/sh
# boot.sh NAME FOLDER LAB: the first process of a machine, in namespaces of its own. It gives the machine private copies
# of all that kubeadm, the kubelet and systemd write, and then becomes systemd, which sees only the units in /etc/lab.
set -eu
name=$1 folder=$2 lab=$3
hostname "$name"
cgroups=$(awk '$3 == "cgroup" || $2 == "/sys/fs/cgroup" && $3 == "cgroup2" { print $2, $3, $4 }' /proc/mounts)
umount -l /sys/fs/cgroup
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
echo "$cgroups" | while read -r path type options; do
  mkdir -p "$path"
  mount -t "$type" -o "$options" "$type" "$path"
done
[ -e /sys/fs/cgroup/cgroup.procs ] || mount -o remount,ro /sys/fs/cgroup

mkdir -p "$folder/dev"
mount -t tmpfs -o mode=755 tmpfs "$folder/dev"
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/kmsg /dev/fd /dev/std* "$folder/dev"
mkdir "$folder/dev/pts" "$folder/dev/shm"
mount --move "$folder/dev" /dev
mount -t devpts -o newinstance,ptmxmode=666 devpts /dev/pts
ln -s pts/ptmx /dev/ptmx
for path in etc usr; do
  mkdir -p "$folder/$path" "$folder/$path.work"
  mount -t overlay -o "lowerdir=/$path,upperdir=$folder/$path,workdir=$folder/$path.work" overlay "/$path"
done
mkdir -p "$folder/var/lib" "$folder/var/log" "$folder/var/tmp" /usr/lib/modules
ln -sfn /run "$folder/var/run"
mount --bind "$folder/var" /var
mount --bind "$lab/bin" /usr/local/bin
for path in /run /opt; do mount -t tmpfs -o mode=755 tmpfs $path; done

# Only the network's settings belong to this machine. For the others, the kubelet finds files with the values it wants.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=/run/$(basename "${setting%=*}")
  echo "${setting#*=}" >"$file"
  [ ! -e "/proc/sys/${setting%=*}" ] || mount --bind "$file" "/proc/sys/${setting%=*}"
done
echo 1 >/proc/sys/net/ipv4/ip_forward
mount --make-rshared /
mkdir /run/no-generators
exec env -i container=lab SYSTEMD_UNIT_PATH=/etc/lab SYSTEMD_GENERATOR_PATH=/run/no-generators \
  SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/run/no-generators /lib/systemd/systemd --unit=lab.target
