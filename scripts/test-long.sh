#!/bin/sh
# `make test-long`. Arguments choose the parts; the default is all of them. With FILTER, it is the matching tests of
# the first two.
#   seeds    all seeds of the simulations and of the pure tests
#   load     REPEAT runs of each test that waits for servers in its own process. The many processes at a time are the
#            load under which a race shows
#   model    the model of Raft
#   twin     longer runs of the twin
#   health   the matrix of health
#   adopt    the test of `tern adopt`
set -eu
cd "$(dirname "$0")/.."
export TERN_TEST_LONG=1 RELEASE=1
parts="seeds load model twin health adopt"
[ -z "${FILTER:-}" ] || parts=matching
for part in "$@"; do
  case $part in
    seeds | load | model | twin | health | adopt) parts=$* ;;
    *) echo "make test-long: there is no part '$part'" >&2; exit 1 ;;
  esac
done
for part in $parts; do
  case $part in
    matching) sh scripts/test.sh all --lane pure --lane seeds --lane servers --repeat "${REPEAT:-30}" ;;
    seeds) sh scripts/test.sh all --lane pure --lane seeds ;;
    load) sh scripts/test.sh all --lane servers --repeat "${REPEAT:-30}" ;;
    model) sh Tests/System/model/run.sh ;;
    twin)
      make test-system NAME=twin WHAT= SEED=1 STEPS=400
      make test-system NAME=twin WHAT=rules STEPS=1 ;;
    health) make test-system NAME=health RELEASE=1 WHAT= ;;
    adopt) make test-system NAME=adopt WHAT= ;;
  esac
done
