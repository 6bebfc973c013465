#!/bin/sh
# Prints a bill of materials in SPDX 2.3: the program $1 and the libraries that are linked into it, with their versions as the
# last build resolved them. Debian's shared libraries are not in it: they are the package's dependencies.
set -eu
cd "$(dirname "$0")/.."
program=$1
scratch=${TERN_SCRATCH:-.build}
state=$scratch/workspace-state.json
[ -f "$state" ] || { echo "sbom: $state is missing: run make build first" >&2; exit 1; }
# $2: a copy that may be run, where the file $1 is on a file system that forbids it.
version=$("${2:-$program}" --version | sed 's/^v//')
sum=$(sha256sum <"$program" | cut -d' ' -f1)
created=$(date -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}" +%Y-%m-%dT%H:%M:%SZ)
if [ -e "$scratch/tools/swift-version" ]; then  # a build for arm64
  swift=$(cat "$scratch/tools/swift-version")
  sodium=$(sed -n 's/^Version: //p' "$scratch"/tools/sysroot/usr/lib/*/pkgconfig/libsodium.pc)
else
  swift=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9.]*\).*/\1/p' | head -n 1)
  sodium=$(pkg-config --modversion libsodium)
fi

licence() { # LIBRARY
  for file in "$scratch/checkouts/$1"/LICENSE*; do
    if grep -q 'Apache License' "$file" 2>/dev/null; then echo Apache-2.0; return; fi
    if grep -q 'MIT License' "$file" 2>/dev/null; then echo MIT; return; fi
  done
  echo NOASSERTION
}
package() { # NAME VERSION LOCATION LICENCE
  printf ',\n  {"SPDXID": "SPDXRef-%s", "name": "%s", "versionInfo": "%s", "downloadLocation": "%s", "filesAnalyzed": false, "licenseConcluded": "NOASSERTION", "licenseDeclared": "%s", "copyrightText": "NOASSERTION"}' \
    "$1" "$1" "$2" "$3" "$4"
}

# One line for each library: name, address, version.
libraries=$(sed -n 's/^ *"\(identity\|location\|version\)" : "\(.*\)",\{0,1\}$/\1 \2/p' "$state" \
  | awk '$1 == "identity" {name = $2} $1 == "location" {from = $2} $1 == "version" && name != "" {print name, from, $2; name = ""}')
[ -n "$libraries" ] || { echo "sbom: $state names no library" >&2; exit 1; }

cat <<END
{"spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": "SPDXRef-DOCUMENT", "name": "tern-$version",
 "documentNamespace": "https://spdx.org/spdxdocs/tern-$version-$sum",
 "creationInfo": {"created": "$created", "creators": ["Tool: tern-packaging"]},
 "packages": [
END
printf '  {"SPDXID": "SPDXRef-tern", "name": "tern", "versionInfo": "%s", "downloadLocation": "NOASSERTION", "filesAnalyzed": false, "checksums": [{"algorithm": "SHA256", "checksumValue": "%s"}], "licenseConcluded": "NOASSERTION", "licenseDeclared": "NOASSERTION", "copyrightText": "NOASSERTION"}' \
  "$version" "$sum"
package swift-runtime "${swift:-unknown}" "https://github.com/swiftlang/swift" Apache-2.0
package libsodium "$sodium" "https://github.com/jedisct1/libsodium" ISC
echo "$libraries" | while read -r name from number; do package "$name" "$number" "$from" "$(licence "$name")"; done
printf '\n ],\n "relationships": [\n'
printf '  {"spdxElementId": "SPDXRef-DOCUMENT", "relationshipType": "DESCRIBES", "relatedSpdxElement": "SPDXRef-tern"}'
for name in swift-runtime libsodium $(echo "$libraries" | cut -d' ' -f1); do
  printf ',\n  {"spdxElementId": "SPDXRef-tern", "relationshipType": "STATIC_LINK", "relatedSpdxElement": "SPDXRef-%s"}' "$name"
done
printf '\n ]}\n'
