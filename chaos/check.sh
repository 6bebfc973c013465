#!/bin/sh
# Plants known mistakes in the masters of a build with TERN_PLANT_MISTAKES, and lets `chaos` run against each: it must find them, and it must pass
# a cluster without any. Each cluster stands in a folder of its own and is removed again. PROGRAMS: where tern and chaos are.
set -eu
cd "$(dirname "$0")/.."
programs=$(cd "${PROGRAMS:-.build/planted}" && pwd)
work=$(mktemp -d /tmp/tern-chaos-check-XXXXXX)
mkdir -p "$work/scripts"
cp Package.swift "$work"
cp scripts/down.sh "$work/scripts"
clean() { sh "$work/scripts/down.sh" >/dev/null; }
trap 'clean; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
failed=0

# judge MISTAKE FOUND-IN: runs a cluster with the mistake. FOUND-IN: the start of the check's line that must be printed.
# A mistake shows only in a request that is under way at a cut, so there are many writers and many cuts.
judge() {
  export TERN_HOST_VARIABLES="TERN_PLANTED_MISTAKE=$1"
  (cd "$work" && "$programs/tern" up >up.log 2>&1) || { cat "$work/up.log"; exit 1; }
  (cd "$work" && "$programs/chaos" --no-workload --writers 48 --count 20 --calm 3000 --faults partition@leader \
    >chaos.log 2>&1) || true
  clean
  if grep -q "^$2" "$work/chaos.log"; then echo "passed $1: $(grep "^$2" "$work/chaos.log" | head -n 1)"
  else echo "FAILED $1: there is no '$2'"; cat "$work/chaos.log"; failed=1; fi
}

judge none '[0-9]* passed, 0 failed'
judge acknowledges-unreplicated 'FAILED registers'
judge reads-unconfirmed 'FAILED registers'
exit $failed
