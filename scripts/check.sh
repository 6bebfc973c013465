#!/bin/sh
# `make check`: lints the changed files, builds the tests without optimization, and runs those of pure code. With FILTER
# it runs the tests that match, whatever they need. It installs no server, and needs no root.
set -eu
cd "$(dirname "$0")/.."
began=$(date +%s)
# A changed commit would make SwiftPM plan the build again.
unset TERN_BUILD
mkdir -p .build
sh scripts/packages.sh compile || echo "building without these packages"
[ -e .build/debug/ternPackageTests.xctest ] || echo "the first build takes some minutes: see .build/check.log"

# A changed declaration compiles every test that imports its module again, so the other targets stay out of the build.
[ -z "${FILTER:-}" ] || TERN_TEST_TARGETS=$(python3 scripts/test-targets.py "$FILTER")
export TERN_TEST_TARGETS

sh scripts/lint.sh changed >.build/lint.log 2>&1 &
lint=$!
sh scripts/build.sh debug --product ternPackageTests >.build/check.log 2>&1 \
  || { grep -aE 'error:' .build/check.log | sort -u | grep . || tail -n 20 .build/check.log; exit 1; }
echo "built in $(($(date +%s) - began)) s"

status=0
if [ -n "${FILTER:-}" ]; then set -- --filter "$FILTER"; else set -- --lane pure; fi
python3 scripts/runner .build/debug/ternPackageTests.xctest .build/check "$@" || status=1
wait $lint || { cat .build/lint.log; echo "✘ lint failed; make format repairs the format of Swift"; status=1; }
exit $status
