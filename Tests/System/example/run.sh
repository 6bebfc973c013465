#!/bin/sh
## tern test must find the bugs of the example: SEED=n COUNT=seeds
# Build: daily
# With each of COUNT seeds from SEED on, one default run of `tern test` must find at least eleven of the twelve bugs of
# the example operator, and one must pass the mended operator, which runs as two replicas under its ServiceAccount.
set -eu
tern=$(realpath "$PROGRAM")
cd "$(dirname "$0")/../../../examples/operator"
output=$(mktemp)
trap 'rm -f "$output"' EXIT

# Each bug, and a pattern for the finding that only it can cause.
findings='forgotten-secret secrets default/left-certificate: 0 exist
two-passwords data.password differs from data.password of secrets default/left-
early-finalizer configmaps default/right-export: 1 exists
early-status configmaps default/left-paint: data.colour is "red"
double-create configmaps default/left-settings-\*: [2-9] exist
missed-deletion configmaps default/right-entry: 1 exists
skipped-step configmaps default/left-member-2: 1 exists
tombstone only with a cause, but --run: it ended with status 1
stale-delete persistentvolumeclaims default/[a-z]*-scratch: it was deleted
replayed-deletion persistentvolumeclaims default/left-data: it was deleted
old-spec persistentvolumeclaims default/left-archive: it was deleted
lost-lease after a rival took it came'

first=${SEED:-1}
for seed in $(seq "$first" $((first + ${COUNT:-1} - 1))); do
  status=0
  "$tern" test --seed "$seed" --run ./widgets.py -- ./scenario.py >"$output" 2>&1 || status=$?
  missed=$(echo "$findings" | while read -r bug finding; do grep -q "$finding" "$output" || echo "$bug"; done)
  found=$((12 - $(echo "$missed" | wc -w)))
  if [ "$status" != 1 ] || [ "$found" -lt 11 ]; then cat "$output"; else grep '^tern test: in ' "$output"; fi
  echo "seed $seed finds $found of 12 bugs${missed:+, and misses }$(echo "$missed" | xargs)"
  [ "$status" = 1 ] && [ "$found" -ge 11 ] || exit 1

  "$tern" test --seed "$seed" --setup 'kubectl create --validate=false -f rbac.yaml' --service-account widgets \
    --replicas 2 --run './widgets.py --mend all' -- ./scenario.py >"$output" 2>&1 || { cat "$output"; exit 1; }
  tail -n 1 "$output"
done
