#!/bin/sh
# Installs the Debian packages that this machine lacks, and starts no system service.
#   packages.sh           for the development cluster: the installed `tern up`
#   packages.sh compile   for the compiler: `make build`, `make deb`, `make tarball`
#   packages.sh build     both: `make up`
set -eu
fail() { echo "$*" >&2; exit 1; }
purpose=${1:-cluster}

want=
need() { PATH="$PATH:/usr/sbin:/sbin" command -v "$1" >/dev/null 2>&1 || want="$want $2"; }
if [ "$purpose" != compile ]; then
  need containerd containerd; need ctr containerd; need runc runc; need conntrack conntrack; need ip iproute2
  need nsenter util-linux; need mount mount; need wget wget
  [ -e /usr/lib/cni/bridge ] || [ -e /opt/cni/bin/bridge ] || want="$want containernetworking-plugins"
  ls /usr/lib/*/libnftables.so.1 /lib/*/libnftables.so.1 >/dev/null 2>&1 || want="$want libnftables1"
  [ -e /usr/share/zoneinfo/UTC ] || want="$want tzdata"
  [ -e /etc/ssl/certs/ca-certificates.crt ] || want="$want ca-certificates"
  [ -x /bin/busybox ] && ! ldd /bin/busybox >/dev/null 2>&1 || want="$want busybox-static"
fi
if [ "$purpose" = build ]; then need nft nftables; fi
if [ "$purpose" != cluster ]; then
  need git git; need strip binutils; need pkg-config pkg-config
  [ -e /usr/include/sqlite3.h ] || want="$want libsqlite3-dev"
  [ -e /usr/include/zlib.h ] || want="$want zlib1g-dev"
fi
want=$(printf '%s\n' $want | sort -u | tr '\n' ' ')
[ -n "${want# }" ] || exit 0

command -v apt-get >/dev/null 2>&1 || fail "these packages are missing and apt-get is not there to install them: $want"
sudo=
if [ "$(id -u)" != 0 ]; then
  command -v sudo >/dev/null 2>&1 || fail "these packages are missing, and sudo is not there: install them as root: $want"
  sudo=sudo
fi
echo "Installing with apt-get: $want"
# No service is started: this cluster runs its own containerd. Debian's packages ask policy-rc.d; 101 says no.
policy=
log=$(mktemp)
trap 'rm -f "$log"; [ -z "$policy" ] || $sudo rm -f "$policy"' EXIT INT TERM
if [ ! -e /usr/sbin/policy-rc.d ]; then
  policy=/usr/sbin/policy-rc.d
  printf '#!/bin/sh\nexit 101\n' | $sudo tee $policy >/dev/null; $sudo chmod 755 $policy
fi
{ $sudo apt-get update && $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends --no-remove $want; } >"$log" 2>&1 \
  || { tail -20 "$log" >&2; fail "apt-get failed"; }
