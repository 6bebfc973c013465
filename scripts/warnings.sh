#!/bin/sh
# Makes warnings errors where TERN_STRICT is set: in CI and `make check`. A compiler flag would do that too, but SwiftPM
# compiles everything again when a flag changes, and these builds share their results with `make up`.
#   warnings.sh before      has the files that warned in any earlier build compiled again
#   warnings.sh after LOG   records the files that warned, and fails if there are any
set -eu
cd "$(dirname "$0")/.."
warned=.build/warned

if [ "$1" = before ]; then
  [ -n "${TERN_STRICT:-}" ] && [ -e $warned ] || exit 0
  xargs -r -d '\n' touch -c <$warned
  rm $warned
  exit 0
fi

warnings=$(grep -aE '^[^ ].*:[0-9]+:[0-9]+: warning: ' "$2" | sort -u) || true
[ -n "$warnings" ] || exit 0
# A warning inside a macro names the source file only in its note.
sed -nE 's|^[^/]*(/.*):[0-9]+:[0-9]+: (warning:\|note: expanded).*|\1|p' "$2" | grep -F "$(pwd -P)/" | sort -u >>$warned
[ -n "${TERN_STRICT:-}" ] || exit 0
echo "$warnings" | head -n 40 >&2
echo "warnings are errors here; the compiler's whole output is in $2" >&2
exit 1
