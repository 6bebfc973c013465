#!/bin/sh
# Copies the machine's busybox to ROOT/bin, with its loader and libraries if it has any: busybox.sh ROOT [links]. With
# `links` each applet gets one, because the shell of some builds finds an applet only so. BUSYBOX names another program.
set -eu
root=${1:?the root folder of an image}
busybox=${BUSYBOX:-$(PATH=$PATH:/usr/sbin:/sbin command -v busybox)} || { echo "busybox is missing" >&2; exit 1; }
mkdir -p "$root/bin"
cp "$busybox" "$root/bin/busybox"
# ldd fails for a static program, and for one of another processor.
ldd "$busybox" 2>/dev/null | awk '{ for (n = 1; n <= NF; n++) if ($n ~ /^\//) { print $n; break } }' \
  | xargs -r cp -L --parents -t "$root"
[ "${2:-}" = links ] || exit 0
"$busybox" --list | grep -vx busybox | while read -r applet; do
  [ -e "$root/bin/$applet" ] || ln -s busybox "$root/bin/$applet"
done
