#!/bin/sh
## cause faults that every signal must show: WHAT=hung-disk
# Build: daily
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/packages.sh health
export PYTHONPATH="$PWD"
exec python3 -B -m Tests.System.health --program "$PROGRAM" "$@"
