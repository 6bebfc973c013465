#!/bin/sh
# Runs on a test machine with Tern's package, as root: Debian's own unit for etcd, which `rows.sh` puts into /opt, starts
# `tern kv` with the drop-in of docs/operate/store.md. Its ports differ from those of the machine's master.
set -eu
fail() { echo "$*" >&2; journalctl --no-pager -n 20 -u etcd >&2; exit 1; }
call() { # PATH BODY
  bash -c 'exec 3<>/dev/tcp/127.0.0.1/12379
    printf "POST /v3/%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: %s\r\n\r\n%s" "$1" "${#2}" "$2" >&3
    timeout 60 cat <&3' bash "$1" "$2"
}
has_key() { call kv/range '{"key": "Zm9v"}' | grep -q '"value":"YmFy"'; }

echo "Debian's unit for etcd"
# The user and the folder are those that the package etcd-server makes.
useradd --system --home-dir /var/lib/etcd etcd
install -d -o etcd -g etcd -m 700 /var/lib/etcd
install -m 644 /opt/etcd.service /lib/systemd/system/etcd.service
mkdir -p /etc/systemd/system/etcd.service.d
printf '%s\n' '[Service]' 'ExecStart=' 'ExecStart=/usr/bin/tern kv $DAEMON_ARGS' >/etc/systemd/system/etcd.service.d/tern.conf
cat >/etc/default/etcd <<'SETTINGS'
ETCD_LISTEN_CLIENT_URLS="http://127.0.0.1:12379"
ETCD_ADVERTISE_CLIENT_URLS="http://127.0.0.1:12379"
ETCD_LISTEN_PEER_URLS="http://127.0.0.1:12380"
ETCD_INITIAL_ADVERTISE_PEER_URLS="http://127.0.0.1:12380"
SETTINGS
systemctl daemon-reload

# With Type=notify the start returns once the member is ready, so one attempt must do.
systemctl start etcd || fail "the unit does not start"
call kv/put '{"key": "Zm9v", "value": "YmFy"}' | grep -q '"revision"' || fail "the started member takes no write"

killed=$(systemctl show -P MainPID etcd)
kill -KILL "$killed"
for _ in $(seq 180); do
  [ "$(systemctl show -P NRestarts etcd)" = 0 ] || ! systemctl is-active --quiet etcd || break
  sleep 0.5
done
has_key || fail "the member that systemd started again lacks the key"

systemctl stop etcd
[ "$(systemctl show -P Result etcd)" = success ] || fail "the unit does not stop in order"
echo "the unit passed"
