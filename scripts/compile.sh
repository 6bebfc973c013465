#!/bin/sh
# Builds for a person who waits: compile.sh LOG quick|release [ARGUMENT...]. The output of build.sh goes to LOG, and the
# terminal gets a line of progress every 20 seconds, and the errors.
set -eu
cd "$(dirname "$0")/.."
log=$1 kind=$2
shift
sh scripts/preflight.sh "$log"
mkdir -p "$(dirname "$log")"
began=$(date +%s)

progress() {
  while sleep 20 >/dev/null 2>&1 && kill -0 $$ 2>/dev/null; do
    step=$(tail -n 1 "$log" | cut -c1-70)
    # SwiftPM's own total grows while an incremental build runs.
    [ "$kind" = release ] || step="$(grep -sc . .build/module-times || true) modules done; ${step#\[*\] }"
    printf '  %4d s: %s\n' $(($(date +%s) - began)) "$step"
  done
}
progress &
reporter=$!
trap 'kill $reporter 2>/dev/null || true' EXIT
trap 'exit 1' INT TERM

sh scripts/warnings.sh before
status=0
sh scripts/build.sh "$@" >"$log" 2>&1 || status=$?
sh scripts/warnings.sh after "$log" || [ $status != 0 ] || exit 1
[ $status != 0 ] || exit 0
grep -aE 'error:' "$log" | sort -u | head -n 40 | grep . >&2 || tail -n 20 "$log" >&2
if grep -aqwE 'signal 9|Killed|out of memory|Cannot allocate memory' "$log"; then
  echo "The compiler was killed, probably for lack of memory. Close other programs or add swap, and repeat the command." >&2
elif grep -aq 'No space left' "$log"; then
  echo "The disk is full. Free some GB, and repeat the command." >&2
fi
echo "The build failed; its whole output is in $log. $(sh scripts/compiler.sh)" >&2
exit 1
