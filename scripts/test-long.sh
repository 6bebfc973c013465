#!/bin/sh
# `make test-long`: all seeds of the simulations, and REPEAT runs of each test that waits for servers in its own process.
# The simulations and the many processes at a time are the load under which a race shows. Then the model of Raft,
# longer runs of the twin, the matrix of health, and the test of `tern adopt`.
set -eu
cd "$(dirname "$0")/.."
export TERN_TEST_LONG=1 RELEASE=1
sh scripts/test.sh all --lane pure --lane seeds --lane servers --repeat "${REPEAT:-30}"
[ -z "${FILTER:-}" ] || exit 0
sh scripts/packages.sh model
sh Tests/Model/run.sh
sh Tests/Twin/run.sh --seed 1 --steps 400
sh Tests/Twin/run.sh --mode rules --steps 1
make test-health RELEASE=1
sh Tests/Adopt/run.sh
