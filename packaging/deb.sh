#!/bin/sh
# Makes $OUTPUT/tern_VERSION_ARCHITECTURE.deb for Debian and Ubuntu, with dpkg-deb alone.
set -eu
cd "$(dirname "$0")/.."
program=${PROGRAM:-.build/release/tern}
output=${OUTPUT:-.build/package}
command -v dpkg-deb >/dev/null || { echo "make deb: dpkg-deb is missing: this needs Debian or Ubuntu" >&2; exit 1; }
[ -x "$program" ] || { echo "make deb: $program is missing: run make build first" >&2; exit 1; }
. packaging/package.sh
stage=$(mktemp -d); trap 'rm -rf "$stage"' EXIT INT TERM
chmod 755 "$stage"
DESTDIR=$stage PREFIX=/usr PROGRAM=$program sh packaging/install.sh

install -d -m 755 "$stage/etc/tern" "$stage/etc/needrestart" "$stage/etc/needrestart/conf.d"
install -m 644 packaging/debian/needrestart.conf "$stage/etc/needrestart/conf.d/tern.conf"

# The oldest C library that has every function which the program calls.
libc=$(grep -aoE 'GLIBC_2\.[0-9]+' "$program" | sort -uV | tail -n 1 | sed 's/GLIBC_//')
size=$(du -sk "$stage" | cut -f1)
install -d -m 755 "$stage/DEBIAN"
sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$size/" \
  -e "s/@LIBC@/${libc:-2.36}/" packaging/debian/control >"$stage/DEBIAN/control"
for script in postinst prerm postrm; do install -m 755 "packaging/debian/$script" "$stage/DEBIAN/$script"; done
echo /etc/needrestart/conf.d/tern.conf >"$stage/DEBIAN/conffiles"
(cd "$stage" && find usr -type f -print0 | sort -z | xargs -0 md5sum) >"$stage/DEBIAN/md5sums"
mkdir -p "$output"
file=$output/tern_${version}_$architecture.deb
dpkg-deb --root-owner-group -Z"${COMPRESSION:-xz}" -z"${LEVEL:-6}" --build "$stage" "$file" >/dev/null
echo "$file"
