#!/bin/sh
# `make test`: builds, and runs the tests but for those of Tests/left-out.txt. They see only the programs of
# the purposes `runner` and `build` in needs.txt.
# `test.sh all` is `make test-all`: every test, the lint and a Debian machine. It installs what they need while the
# compiler runs. `test.sh rest` does the same, without the tests that have just passed in `make test`,
# and without those of Tests/left-out-of-ci.txt.
# With FILTER, or with further arguments for scripts/runner, only those tests run.
set -eu
cd "$(dirname "$0")/.."
began=$(date +%s)
. scripts/kind.sh
level=short
case ${1:-} in all | rest) level=$1; shift ;; esac
[ -z "${FILTER:-}" ] || set -- "$@" --filter "$FILTER"
whole=; [ $# != 0 ] || whole=yes
stage() { printf '[%4d s] %s\n' $(($(date +%s) - began)) "$*"; }

# beside NAME COMMAND...: runs a command in the background, with its output in .build/NAME.log; $! is its process.
# Ctrl-C reaches neither it nor its children, so it gets a process group, which `timeout` makes and the trap ends.
running=
beside() {
  log=.build/$1.log; shift
  timeout -k 60 3600 "$@" </dev/null >"$log" 2>&1 &
  running="$running $!"
}
# joined PROCESS: waits for it, and returns its status.
joined() {
  status=0
  wait "$1" || status=$?
  running=$(echo "$running " | sed "s/ $1 / /")
  return $status
}
end_running() { for process in $running; do kill "$process" 2>/dev/null || true; done; wait; }
trap end_running EXIT
trap 'exit 1' INT TERM

sh scripts/preflight.sh
mkdir -p .build
export TERN_TEST_TARGETS=
[ -z "$whole" ] || export TERN_WHOLE_MODULES=1
build() {
  sh scripts/compile.sh .build/test-build.log $kind "$@"
  [ $kind = release ] || awk '$2 + $3 >= 10 { printf "%s%s %d", count++ ? ", " : "CPU seconds: ", $1, $2 + $3 }
    END { if (count) print "" }' .build/module-times
}
stage "making the $kind build"
if [ "$level" = short ]; then
  sh scripts/packages.sh runner
  if obstacle=$(sh scripts/namespaces.sh) && ! sh scripts/packages.sh build; then
    obstacle="the packages of workers are missing"
    export TERN_OBSTACLE="$obstacle"
  fi
  [ -z "$obstacle" ] || stage "$obstacle, so the tests that need namespaces, mounts or pods will be skipped"
  PATH=$PWD/.tern/bin:$PATH sh scripts/kubectl.sh .build/tools >/dev/null || stage "the tests that need kubectl will be skipped"
  results=.build/test
  if [ -n "$whole" ]; then
    TERN_TEST_TARGETS=$(basename -a Tests/*Tests | grep -vxFf Tests/left-out.txt | xargs)
    # The program's last modules compile one after another, so the tests come first and use the other cores.
    build --product ternPackageTests
    build --product tern
    set -- --leave-out Tests/left-out.txt --see-only runner --see-only build
  else build --build-tests; fi
else
  # In the background, sudo could not ask for a password.
  if [ "$(id -u)" = 0 ]; then sh scripts/packages.sh runner; else sh scripts/packages.sh test; fi
  beside test-prepare sh scripts/test-prepare.sh ${whole:+whole}
  prepare=$!
  build --build-tests --explicit-target-dependency-import-check warn
  # Parts of SwiftNIO that Tern does not use import Apple's `System` where they can, and the check takes ours for it.
  if grep -a 'imports another target' .build/test-build.log | grep -vE 'Target _?NIO\w* imports another target \(System\)'
  then echo "✘ Package.swift does not allow these imports"; exit 1; fi
  joined $prepare || { cat .build/test-prepare.log; echo "✘ the packages or the lint failed"; exit 1; }
  cat .build/test-prepare.log
  results=.build/test-all
  [ -z "$whole" ] || set -- --debian-machine
  [ "$level" = all ] || set -- "$@" --after .build/test --leave-out Tests/left-out-of-ci.txt
  case ${CI:-} in '' | 0 | false) ;; *) set -- "$@" --expected-skips Tests/expected-skips.txt ;; esac
fi

stage "testing"
rm -rf "$programs"/tern-cluster-test-logs-*
# A kubectl in these folders is there because the machine's own is too old.
PATH=$PWD/.build/tools:$PWD/.tern/bin:$PATH:/usr/sbin:/sbin \
  python3 scripts/runner $programs/ternPackageTests.xctest $results --began "$began" "$@"
