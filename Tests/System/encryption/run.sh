#!/bin/sh
## switch pod encryption on and off under load: FAMILIES=IPv6
# Build: daily
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/packages.sh encryption
exec sh Tests/System/encryption/encryption.sh "$PROGRAM"
