#!/bin/sh
# `make check`: lints the changed files, makes the quick build of the tests, and runs those of pure code. With FILTER
# it runs the tests that match, whatever they need. It installs no server, and needs no root.
set -eu
cd "$(dirname "$0")/.."
began=$(date +%s)
mkdir -p .build
sh scripts/packages.sh runner || echo "building without these packages"

# A changed declaration compiles every test that imports its module again, so the other targets stay out of the build.
TERN_TEST_TARGETS=
[ -z "${FILTER:-}" ] || TERN_TEST_TARGETS=$(python3 scripts/test-targets.py "$FILTER")
export TERN_TEST_TARGETS TERN_STRICT=1

sh scripts/lint.sh changed >.build/lint.log 2>&1 &
lint=$!
case $TERN_TEST_TARGETS in
  *SimulationTests*) sh scripts/compile.sh .build/check.log quick --build-tests ;;
  *) sh scripts/compile.sh .build/check.log quick --product ternPackageTests ;;
esac
for target in $TERN_TEST_TARGETS; do
  grep -rq TernProgram "Tests/$target" || continue
  sh scripts/compile.sh .build/check.log quick --product tern
  break
done
PATH=$PWD/.build/tools:$PWD/.tern/bin:$PATH:/usr/sbin:/sbin
echo "built in $(($(date +%s) - began)) s"

status=0
if [ -n "${FILTER:-}" ]; then set -- --filter "$FILTER"; else set -- --lane pure; fi
python3 scripts/runner .build/debug/ternPackageTests.xctest .build/check "$@" || status=1
wait $lint || { cat .build/lint.log; echo "✘ lint failed; make format repairs the format of Swift"; status=1; }
exit $status
