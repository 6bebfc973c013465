#!/bin/sh
# Makes the system in the folder $1 the root of this process's namespaces, and runs its /srv/commands as $2 in the
# clone $3.
set -eu
root=$1
toolchain=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')

# show PATH PLACE: a folder is mounted read-only. A file is copied, because the overlay with which `make test` covers
# /usr/bin does not show the mounts below it.
show() {
  mkdir -p "$root$(dirname "$2")"
  if [ -d "$1" ]; then mkdir -p "$root$2"; mount --bind -o ro "$1" "$root$2"; else cp -L "$1" "$root$2"; fi
}

mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
for shared in /sys /dev; do mount --rbind "$shared" "$root$shared"; done
show "$toolchain" /opt/swift/usr
for lent in ${LEND:-}; do show "$lent" "$lent"; done
# Unlike chroot, pivot_root lets the commands make namespaces and roots of their own.
mkdir "$root/run/machine"
cd "$root"
pivot_root . run/machine
cd /
umount -l /run/machine

# Debian gives only root the folders of administrators' programs.
if [ "$2" = root ]; then
  name=root path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
else
  name=newcomer path=/usr/local/bin:/usr/bin:/bin
  useradd --create-home --shell /bin/bash $name
  echo "$name ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/$name
  # git refuses to clone from a lent mirror that belongs to root.
  [ -z "${LEND:-}" ] || printf '[safe]\n\tdirectory = *\n' >/home/$name/.gitconfig
fi
chown -R $name: "$3"
# This shell stays the first process, which collects the others.
setpriv --reuid $name --regid $name --init-groups --reset-env \
  env LANG=C.UTF-8 PATH="$path:/opt/swift/usr/bin" bash /srv/commands "$3" &
wait $!
