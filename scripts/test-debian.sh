#!/bin/sh
# The part of `make test` that tries a user's first hour with the package, on a machine with systemd and a firewall.
# It writes the line `OUTCOME SECONDS REASON` to the file $1, for which scripts/runner waits.
set -eu
cd "$(dirname "$0")/.."
began=$(date +%s)
outcome=failed reason="see .build/test-install.log"
file=$1
report() { echo "$outcome $(($(date +%s) - began)) $reason" >"$file.new"; mv "$file.new" "$file"; }
trap report EXIT
trap 'exit 1' INT TERM

if [ "$(id -u)" != 0 ] || ! sh scripts/kubectl.sh .build/tools; then
  outcome=skipped reason="needs root and kubectl"
elif sh Tests/Install/run.sh debian13 nftables; then
  outcome=passed
else
  reason="$reason, which ends:
$(tail -n 10 .build/test-install.log)"
fi
