#!/bin/sh
# Checks what every build needs from the machine, and that the paths in the arguments can be written. Prints the first
# obstacle with its remedy, and then fails.
cd "$(dirname "$0")/.." || exit 1
refuse() { echo "$*" >&2; exit 1; }
compose="With Docker alone, run: docker compose up --build"

[ "$(uname -s)" = Linux ] || refuse "Tern runs only on Linux. $compose"
if ! command -v swift >/dev/null 2>&1; then
  [ -z "${SUDO_USER:-}" ] || [ "$(id -u)" != 0 ] \
    || refuse "swift is not on the PATH of sudo. Run make without sudo: it calls sudo where it needs root."
  refuse "swift is not on PATH; Swift 6.2 or later is needed (https://www.swift.org/install/linux/). $compose"
fi
for path in . .build .build/debug .build/checkouts "$@"; do
  [ ! -e "$path" ] || [ -w "$path" ] \
    || refuse "you may not write to $path, which belongs to $(stat -Lc %U "$path"). After a build with sudo, run:" \
      "sudo sh scripts/down.sh; sudo chown -R $(id -un) ."
done
