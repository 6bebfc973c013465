#!/bin/sh
# Succeeds if this process can make the hosts of a development cluster, and prints the obstacle otherwise:
# namespaces.sh [FOLDER]. With the cluster's FOLDER it makes a whole host, which needs the packages of workers.
# `make test` passes on an obstacle that only it has found.
[ -z "${TERN_OBSTACLE:-}" ] || { echo "$TERN_OBSTACLE"; exit 1; }
exec sh "$(dirname "$0")/../Sources/TestTools/LocalHosts/host.sh" try "$@"
