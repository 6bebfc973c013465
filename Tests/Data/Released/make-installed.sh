#!/bin/sh
# Records a master that `tern init` has set up, and a backup of it: make-installed.sh PROGRAM FOLDER.
# Needs root (a network of its own), kubectl, age and rclone. See README.md.
set -eu
program=$(readlink -f "$1")
mkdir -p "$2"
out=$(readlink -f "$2")
if [ "${3:-}" != inside ]; then exec unshare -nm --propagation private "$0" "$program" "$out" inside; fi
# An empty /run hides systemd, so `tern init` only writes the settings.
mount -t tmpfs tmpfs /run
# The installation gets its usual paths, in copies that end with this script.
cp -a /etc /run/etc
rm -rf /run/etc/tern
mount --bind /run/etc /etc
mount -t tmpfs tmpfs /var
mkdir /var/lib /var/tmp /var/cache
ip link set lo up
ip address add 10.99.0.1/24 dev lo
work=/run/released
mkdir "$work"
cd "$work"
export HOME="$work" KUBECONFIG="$work/kubeconfig"
tern() { "$program" "$@"; }
until_true() {
    for _ in $(seq 120); do
        if "$@" >/dev/null 2>&1; then return; fi
        sleep 1
    done
    tail m1.log >&2
    "$@" || echo "never: $*" >&2
    exit 1
}

tern init --name m1 --advertise-address 10.99.0.1 >init.log
# Like the service, this starts the master again when `tern config` ends it.
cat >master.sh <<'END'
. /etc/tern/master.env
echo $$ >master.pid
TERN_SUPERVISED=1 exec "$1" master $TERN_MASTER_FLAGS $TERN_MASTER_OPTIONS
END
until [ -e ended ]; do sh master.sh "$program" || sleep 1; done >m1.log 2>&1 &
end() {
    touch ended
    kill -KILL "$(cat master.pid)"
    wait
}
trap end EXIT
until_true tern kubeconfig --pki-dir /var/lib/tern/pki --server https://10.99.0.1:6443
tern kubeconfig --pki-dir /var/lib/tern/pki --server https://10.99.0.1:6443 >"$KUBECONFIG"
until_true kubectl create configmap settings --from-literal=colour=green
kubectl create deployment web --image=tern.local/web:1 --replicas=2
kubectl create secret generic password --from-literal=word=swordfish

tern config set masters -- --event-ttl 7h
age-keygen -o backup.key
printf '[far]\ntype = alias\nremote = %s/far\n' "$work" >rclone.conf
mkdir far
tern offsite enable far:shop --rclone-config rclone.conf --recipient "$(age-keygen -y backup.key)"
# The leader writes the cluster's history in intervals.
sleep 15
tern backup backups
kubectl create configmap last --from-literal=after=backup

trap - EXIT
end
rm -f /var/lib/tern/store/raft.log/spare-* /var/lib/tern/store/lock
tar -C /var/lib/tern --sort=name --owner=0 --group=0 --numeric-owner -cf - pki store | gzip -9n >"$out/master.tar.gz"
# Builds after 41be169d encrypt local backups too.
set -- backups/*.tar.gz*
case $1 in
    *.age) age --decrypt --identity backup.key --output "$out/backup.tar.gz" "$1" ;;
    *) install -m 644 "$1" "$out/backup.tar.gz" ;;
esac
ls -l "$out"
