#!/bin/sh
# Makes $OUTPUT/tern_VERSION_ARCHITECTURE.tar.gz: to be unpacked in /usr/local.
set -eu
cd "$(dirname "$0")/.."
program=${PROGRAM:-.build/release/tern}
output=${OUTPUT:-.build/package}
[ -x "$program" ] || { echo "make tarball: $program is missing: run make build first" >&2; exit 1; }
. packaging/package.sh
stage=$(mktemp -d); trap 'rm -rf "$stage"' EXIT INT TERM
chmod 755 "$stage"
DESTDIR=$stage PREFIX=/usr/local PROGRAM=$program sh packaging/install.sh
mkdir -p "$output"
file=$output/tern_${version}_$machine.tar.gz
tar -C "$stage/usr/local" --owner=0 --group=0 --sort=name -czf "$file.part" .
mv "$file.part" "$file"
echo "$file"
