#!/bin/sh
# Unpacks a compiler for arm64 into .build/arm64/tools, from Debian's packages. Delete the folder to get newer ones.
#   usr      Swift for this machine, from Debian's unstable suite, with the programs and libraries that it runs on
#   sysroot  the arm64 libraries of Debian 13, and the arm64 libraries of that same Swift
#   sdks     the description of both for SwiftPM
set -eu
cd "$(dirname "$0")/../.."
tools=$PWD/.build/arm64/tools
[ ! -e "$tools/swift-version" ] || exit 0
. packaging/arm64/debian.sh
swift_version() { apart apt-cache show "swiftlang:$1/sid" | sed -n 's/^Version: \([0-9.]*\).*/\1/p'; }

echo "arm64: fetching a compiler, once: 1.3 GB, and 4.6 GB unpacked" >&2
fetch_lists "$PWD/.build/arm64/fetched" amd64 trixie sid
rm -rf "$tools"
mkdir -p "$fetched/target" "$tools/sysroot/usr/lib"
version=$(swift_version amd64)
# A compiler reads only the modules that its own version wrote.
[ "${version:-none}" = "$(swift_version arm64)" ] \
  || fail "Debian has Swift '$version' for amd64 and '$(swift_version arm64)' for arm64: try again when they are equal"
apart apt-get -t sid -y --download-only --no-install-recommends install swiftlang g++ git pkgconf \
  bash coreutils dash diffutils findutils grep sed >/dev/null
(
  cd "$fetched/target"
  for name in libc6 libc6-dev libgcc-s1 libgcc-14-dev libstdc++6 libstdc++-14-dev libatomic1 libcrypt1 libcrypt-dev \
    libsqlite3-0 libsqlite3-dev zlib1g zlib1g-dev libsodium-dev; do set -- "$@" "$name:arm64/trixie"; done
  apart apt-get download "$@" linux-libc-dev/trixie swiftlang:arm64/sid libswiftlang:arm64/sid
)
ln -s usr/lib "$tools/sysroot/lib"
unpack "$fetched/wanted" "$tools"
unpack "$fetched/target" "$tools/sysroot" --exclude='*/bin/*' --exclude='*/lib/swift/host' --exclude='*/liblldb*'
# Swift's driver looks for its start-up code here.
for kind in swift swift_static; do ln -sfn ../libexec/swift/lib/$kind "$tools/sysroot/usr/lib/$kind"; done
# Debian lacks this library, which tests link but do not call. The linker takes an empty archive for it.
echo '!<arch>' >"$tools/sysroot/usr/lib/swift/linux/lib_Testing_Foundation.a"

sdk=$tools/sdks/arm64.artifactbundle
mkdir -p "$sdk/arm64"
echo '{"schemaVersion": "1.0", "artifacts": {"arm64": {"type": "swiftSDK", "version": "1", "variants": [{"path": "arm64"}]}}}' \
  >"$sdk/info.json"
echo '{"schemaVersion": "1.0", "swiftCompiler": {"extraCLIOptions": ["-use-ld=lld"]}}' >"$sdk/arm64/toolset.json"
cat >"$sdk/arm64/swift-sdk.json" <<END
{"schemaVersion": "4.0", "targetTriples": {"aarch64-unknown-linux-gnu": {
  "sdkRootPath": "$tools/sysroot", "toolsetPaths": ["toolset.json"],
  "swiftResourcesPath": "$tools/sysroot/usr/libexec/swift/lib/swift",
  "swiftStaticResourcesPath": "$tools/sysroot/usr/libexec/swift/lib/swift_static"}}}
END
echo "$version" >"$tools/swift-version"
rm -rf "$fetched"
