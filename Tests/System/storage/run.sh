#!/bin/sh
## test a storage class of your cluster under faults: OPTIONS=--help
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/packages.sh storage
tools=$(sh scripts/kubectl.sh "$PWD/.build/tools")
export PYTHONPATH="$PWD" PATH="$tools:$PATH"
exec python3 -B -m Tests.System.storage "$@"
