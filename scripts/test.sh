#!/bin/sh
# `make test`: one release build, and every test. While the compiler runs, it installs what the tests need, lints, and
# fetches a Debian machine. With FILTER, or with arguments for scripts/runner, it runs only those tests.
set -eu
cd "$(dirname "$0")/.."
began=$(date +%s)
tools=$PWD/.build/tools
# A kubectl in the tools is there because the machine's own is too old.
PATH=$tools:$PATH:/usr/sbin:/sbin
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

mkdir -p .build
sh scripts/packages.sh compile
beside test-prepare sh scripts/test-prepare.sh ${whole:+whole}
prepare=$!

stage "building: see .build/test-build.log"
sh scripts/build.sh release --build-tests --explicit-target-dependency-import-check warn >.build/test-build.log 2>&1 \
  || { grep -aE 'error:' .build/test-build.log | sort -u | grep . || tail -n 20 .build/test-build.log; exit 1; }
# Parts of SwiftNIO that Tern does not use import Apple's `System` where they can, and the check takes ours for it.
if grep -a 'imports another target' .build/test-build.log | grep -vE 'Target _?NIO\w* imports another target \(System\)'
then echo "✘ Package.swift does not allow these imports"; exit 1; fi
joined $prepare || { cat .build/test-prepare.log; echo "✘ the packages or the lint failed"; exit 1; }
cat .build/test-prepare.log

if [ -n "$whole" ]; then
  rm -f .build/test-install.outcome
  beside test-install sh scripts/test-debian.sh .build/test-install.outcome
  set -- --beside .build/test-install.outcome
fi

stage "testing"
rm -rf .build/release/tern-cluster-test-logs-*
python3 scripts/runner .build/release/ternPackageTests.xctest .build/test --began "$began" "$@"
