#!/bin/sh
## score the verdict on generated faults: FAULTS=100 SEED=n
# Build: daily
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/packages.sh verdict
export PYTHONPATH="$PWD"
exec python3 -B -m Tests.System.verdict --program "$PROGRAM" ${FAULTS:+--faults "$FAULTS"} ${SEED:+--seed "$SEED"} "$@"
