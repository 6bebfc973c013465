#!/bin/sh
## run the commands of the tutorial, or of PAGE=operate/ingress.md
# Build: daily
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/packages.sh build
[ -z "${PAGE:-}" ] || sh scripts/clients.sh .build/tools
tools=$(sh scripts/kubectl.sh "$PWD/.build/tools")
export PYTHONPATH="$PWD" PATH="$tools:$PWD/.build/tools:$PATH"
exec python3 -B -m Tests.System.tutorial --program "$PROGRAM" ${PAGE:+--page "$PAGE"} "$@"
