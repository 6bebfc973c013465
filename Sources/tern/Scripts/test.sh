#!/bin/sh
# Everything that `make test` means: the packages that tests use, the format, one release build, every test in the lanes
# of lanes.sh, the runner's summaries last. With arguments, `swift test` runs the tests that they select.
set -eu
began=$(date +%s)
cd "$(dirname "$0")/../../.."
PATH=$PATH:/usr/sbin:/sbin
want=
need() { command -v "$1" >/dev/null 2>&1 || want="$want $2"; }
need containerd containerd; need runc runc; need nft nftables; need conntrack conntrack; need ip iproute2; need nsenter util-linux
need pkg-config pkg-config; need curl curl; need mount mount; need wget wget
need strace strace; need openssl openssl; need node nodejs; need mkfs.ext4 e2fsprogs
need etcdctl etcd-client; need etcd etcd-server; need docker-registry docker-registry; need dbus-daemon dbus
ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || want="$want postgresql"
/usr/bin/python3 -c 'import etcd3' 2>/dev/null || want="$want python3-etcd3"
/usr/bin/python3 -c 'import etcd3gw' 2>/dev/null || want="$want python3-etcd3gw"
/usr/bin/python3 -c 'import patroni, etcd, dns' 2>/dev/null || want="$want patroni python3-etcd python3-dnspython"
/usr/bin/python3 -c 'import dbus, gi' 2>/dev/null || want="$want python3-dbus python3-gi"
[ -e /usr/lib/cni/bridge ] || want="$want containernetworking-plugins"
[ -e /usr/include/sqlite3.h ] || want="$want libsqlite3-dev"
[ -e /usr/include/zlib.h ] || want="$want zlib1g-dev"
ls /usr/lib/*/libnftables.so.1 >/dev/null 2>&1 || want="$want libnftables1"
[ -e /usr/share/zoneinfo/UTC ] || want="$want tzdata"
[ -x /bin/busybox ] || want="$want busybox-static"
if [ -n "$want" ]; then
  sudo=; [ "$(id -u)" = 0 ] || sudo=sudo
  echo "installing:$want"
  $sudo apt-get update >/dev/null
  DEBIAN_FRONTEND=noninteractive $sudo apt-get install -y --no-install-recommends --no-remove $want >/dev/null
fi
# The real kubectl drives the cluster of Tests/ClusterTests.
if tools=$(sh Sources/tern/Scripts/kubectl.sh .build/tools); then PATH=$(cd "$tools" && pwd):$PATH; export PATH
else echo "the tests of the whole cluster are left out"; fi
# So do Helm and an operator in Python. CoreDNS and kube-apiserver use the store.
sh Sources/tern/Scripts/clients.sh .build/tools
PATH=$PATH:$PWD/.build/tools
# The format first: that takes seconds.
make -s lint
prepared=$(date +%s)
swift build -c release --build-tests
built=$(date +%s)
results=.build/test
rm -rf $results; mkdir -p $results
if [ $# = 0 ]; then
  lanes="logic machine servers"
  sh Sources/tern/Scripts/lanes.sh || : >$results/lanes.failed
else
  lanes=selected
  { swift test -c release --skip-build --no-parallel --disable-testable-imports "$@" || : >$results/selected.failed; } 2>&1 \
    | tee $results/selected.log
  echo $(($(date +%s) - built)) >$results/selected.seconds
fi
cat $results/*.log >.build/test.log
# Failed tests are listed once more at the end, above the runner's summaries, where a reader of a long output looks first.
failed=$(find $results -name '*.failed')
if [ -n "$failed" ]; then
  echo
  echo "What failed:"
  grep -a -A 12 '✘' .build/test.log | grep -av '^[✔◇➜-]\|Test run with' | cut -c1-500 | grep -a . || echo "no test of the runner"
fi
if [ -e $results/install.failed ]; then
  tail -n 40 .build/test-install.log | cut -c1-500
  echo '✘ make test-install WHAT="debian13 nftables" failed. The summaries below do not count it.'
fi
echo
echo "packages and format $((prepared - began)) s, build $((built - prepared)) s, tests $(($(date +%s) - built)) s"
for lane in $lanes; do
  [ ! -e "$results/$lane.seconds" ] || echo "$lane, $(cat "$results/$lane.seconds") s:"
  grep -as 'Test run with' "$results/$lane.log" | tail -n 1 | grep -a . || {
    tail -n 20 "$results/$lane.log" | cut -c1-500
    echo "✘ the runner of $lane ended early"
  }
done
[ -z "$failed" ]
