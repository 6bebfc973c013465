#!/bin/sh
# Runs the built tests in three lanes at once. In a lane they run one after another: they start servers and measure
# time-outs of their own. Each lane leaves LANE.log and LANE.seconds in .build/test, and LANE.failed if it failed.
# With a lane's name, only that lane runs.
set -eu
cd "$(dirname "$0")/../../.."
results=.build/test
# These change the machine: mounts, cgroups, loop devices, network namespaces.
machine='^(Cluster|Durability|System|Worker)Tests\.'
# These wait for nothing, so they take the processor time that the others leave.
logic='^(API|Architecture|CEL|Chaos|Fuzz|KVCore|KVDisk|Raft|Simulation)Tests\.'
runner=".build/release/ternPackageTests.xctest --testing-library swift-testing --no-parallel"

# A network with only loopback. In it, no other lane can take the port of a server that a test has stopped for a moment.
apart() { unshare --net sh -c 'ip link set lo up && exec "$@"' apart "$@"; }
can_part() { apart true 2>/dev/null; }

# A user's first hour with the package, on a machine with systemd and a firewall. A failure does not stop the other tests.
first_hour() {
  if [ "$(id -u)" != 0 ] || ! sh Sources/tern/Scripts/kubectl.sh .build/tools >/dev/null 2>&1; then
    echo "the package on a Debian machine is left out: it needs root and kubectl"
    return
  fi
  echo "the package on a Debian machine: .build/test-install.log"
  timeout -k 60 1200 sh Tests/Install/run.sh debian13 nftables </dev/null >.build/test-install.log 2>&1 &
  trap 'kill $!; wait; exit 1' INT TERM                  # Ctrl-C does not reach the process group of `timeout`
  wait $! || : >$results/install.failed
  trap - INT TERM
  echo "$(tail -n 1 .build/test-install.log) ($(($(date +%s) - began)) s)"
}

tests() {
  case $1 in
    machine) $runner --filter "$machine" ;;
    logic) nice -n 10 $runner --filter "$logic" ;;
    # Every other target, so that a new one runs without a line here.
    servers) $(! can_part || echo apart) $runner --skip "$machine" --skip "$logic" ;;
    *) echo "no lane is called $1: machine, logic, servers"; return 2 ;;
  esac
}

mkdir -p $results
if [ $# = 0 ]; then
  at_once=3
  can_part || { at_once=1; echo "no network namespace can be made, so the lanes run one after another"; }
  # Not with `&`: the shell would make the tests and their programs ignore Ctrl-C.
  printf '%s\n' machine servers logic | xargs -n 1 -P $at_once sh Sources/tern/Scripts/lanes.sh
  exit
fi
lane=$1
began=$(date +%s)
# A lane counts as failed until its runner has said otherwise.
: >"$results/$lane.failed"
[ "$lane" != machine ] || first_hour
{ if tests "$lane"; then rm "$results/$lane.failed"; fi; } 2>&1 | tee "$results/$lane.log" | sed -u '/^[^ ]*◇/d'
grep -aq 'Test run with [1-9]' "$results/$lane.log" || : >"$results/$lane.failed"
echo $(($(date +%s) - began)) >"$results/$lane.seconds"
[ ! -e "$results/$lane.failed" ]
