#!/bin/sh
# Everything that `make test` means: the packages that tests use, the format, one release build, the package on a Debian
# machine, every test, the runner's summary last. With arguments for `swift test`, the Debian machine is left out.
set -eu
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
swift build -c release --build-tests
# A user's first hour with the package, on a machine with systemd and a firewall. A failure does not stop the other tests.
first_hour=.build/test-install.log
first_hour_failed=
if [ $# = 0 ] && [ "$(id -u)" = 0 ] && [ -n "$tools" ]; then
  echo "the package on a Debian machine: $first_hour"
  began=$(date +%s)
  timeout -k 60 900 sh Tests/Install/run.sh debian13 nftables </dev/null >"$first_hour" 2>&1 &
  trap 'kill $!; wait; exit 1' INT TERM                  # Ctrl-C does not reach the process group of `timeout`
  wait $! || first_hour_failed=yes
  trap - INT TERM
  echo "$(tail -n 1 "$first_hour") ($(($(date +%s) - began)) s)"
elif [ $# = 0 ]; then echo "the package on a Debian machine is left out: it needs root and kubectl"; fi
# One after another: the tests start servers and measure time-outs of their own, and two cores are few.
# Failed tests are listed once more at the end, above the runner's summary, where a reader of a long output looks first.
log=.build/test.log
status=.build/test.status
rm -f "$status"
{ swift test -c release --skip-build --no-parallel --disable-testable-imports "$@" || echo "$?" >"$status"; } 2>&1 | tee "$log"
[ -e "$status" ] || [ -n "$first_hour_failed" ] || exit 0
echo
echo "What failed:"
if [ -e "$status" ]; then
  grep -a -A 12 '✘' "$log" | grep -av '^[✔◇➜-]\|Test run with' | cut -c1-500 | grep -a . || echo "no test; the runner ended early, see above"
fi
if [ -n "$first_hour_failed" ]; then
  tail -n 40 "$first_hour" | cut -c1-500
  echo '✘ make test-install WHAT="debian13 nftables" failed. The summary below does not count it.'
  [ -e "$status" ] || echo 1 >"$status"
fi
grep -a 'Test run with' "$log" | tail -n 1
exit "$(cat "$status")"
