#!/bin/sh
## try the manual's balancers and firewall rules: WHAT=haproxy
# Build: daily
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/packages.sh reach
tools=$(sh scripts/kubectl.sh "$PWD/.build/tools")
export PYTHONPATH="$PWD" PATH="$tools:$PATH:/usr/sbin"
exec python3 -B -m Tests.System.reach --program "$PROGRAM" "$@"
