#!/bin/sh
# Copies the operators' pages and diagrams into the folder $1. A link to any other file becomes plain text.
set -eu
mkdir -p "$1"
target=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
pages=$(find README.md CHANGELOG.md docs/README.md docs/start docs/operate docs/reference -name '*.md')
for file in $pages docs/*.svg docs/operate/*.svg; do install -D -m 644 "$file" "$target/$file"; done
cd "$target"
for page in $pages; do
  for link in $(grep -oE '\]\([A-Za-z0-9._/+-]+[#)]' "$page" | sed 's/^](//; s/.$//' | sort -u); do
    [ ! -e "$(dirname "$page")/$link" ] || continue
    path=$(realpath -m --relative-to=. "$(dirname "$page")/$link")
    # -z: the text of a link may span lines.
    sed -z -i "s|!\{0,1\}\[\([^][]*\)\]($link\(#[^)]*\)\{0,1\})|\1 (\`$path\` in the source tree)|g" "$page"
  done
done
