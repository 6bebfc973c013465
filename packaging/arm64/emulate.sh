#!/bin/sh
# Prints the path of a script that runs the arm64 program $1 on this machine, on an emulated Raspberry Pi 4 processor.
set -eu
program=$(realpath "$1")
cd "$(dirname "$0")/../.."
sh scripts/packages.sh emulate >&2
sh packaging/arm64/toolchain.sh
sysroot=$PWD/.build/arm64/tools/sysroot
script=$PWD/.build/arm64/emulated/$(basename "$program")
mkdir -p .build/arm64/emulated
cat >"$script" <<END
#!/bin/sh
exec "$(command -v qemu-aarch64)" -cpu cortex-a72 -L "$sysroot" "$program" "\$@"
END
chmod 755 "$script"
echo "$script"
