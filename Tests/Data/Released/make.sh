#!/bin/sh
# Makes what lies in a folder of this one: make.sh PROGRAM FOLDER. PROGRAM is `tern` built from the commit of that format.
# Needs root (a network of its own), etcdctl, kubectl, python3. See README.md.
set -eu
program=$(readlink -f "$1"); mkdir -p "$2"; out=$(readlink -f "$2"); here=$(dirname "$(readlink -f "$0")")
if [ "${3:-}" != inside ]; then exec unshare -n "$0" "$program" "$out" inside; fi
ip link set lo up
work=$(mktemp -d); cd "$work"
export ETCDCTL_API=3
processes=
end() { for process in $processes; do kill "$1" "$process" 2>/dev/null || true; wait "$process" 2>/dev/null || true; done; processes=; }
trap 'end -KILL; rm -rf "$work"' EXIT
until_true() { n=0; until "$@" >/dev/null 2>&1; do n=$((n + 1)); [ $n -lt 600 ] || { echo "never: $*" >&2; exit 1; }; sleep 0.1; done; }

member() { # NAME CLIENT-PORT PEER-PORT ADVERTISED-PEER-PORT CLUSTER
  "$program" kv --name "$1" --data-dir "$work/$1" --listen-client-urls "http://127.0.0.1:$2" \
    --advertise-client-urls "http://127.0.0.1:$2" --listen-peer-urls "http://127.0.0.1:$3" \
    --initial-advertise-peer-urls "http://127.0.0.1:$4" --initial-cluster "$5" >"$1.log" 2>&1 &
  processes="$processes $!"
}

# 60 keys with histories, some deleted, the oldest revisions compacted, and two leases with a key each.
fill() { # CLIENT-PORT
  etcdctl="etcdctl --endpoints=127.0.0.1:$1"
  until_true $etcdctl put key-00 first
  for round in 1 2 3; do for i in $(seq -w 0 59); do $etcdctl put "key-$i" "value $i of round $round" >/dev/null; done; done
  $etcdctl del key-07 >/dev/null; $etcdctl del key-50 key-55 >/dev/null
  $etcdctl compact 100 >/dev/null
  for id in 1 2; do
    lease=$($etcdctl lease grant 1000000000 | cut -d' ' -f2)
    $etcdctl put --lease="$lease" "leased-$id" "$lease" >/dev/null
  done
}

pack() { # ARCHIVE FOLDER: without the room that the log has taken in advance
  rm -f "$2"/raft.log/spare-* "$2/lock"
  tar -C "$2" --sort=name --owner=0 --group=0 --numeric-owner -cf - . | gzip -9n >"$out/$1.tar.gz"
}

# One member alone; it is killed after a checkpoint (every 5 s), and with entries that came after it.
member alone 12379 12380 12380 alone=http://127.0.0.1:12380
fill 12379
etcdctl --endpoints=127.0.0.1:12379 snapshot save snapshot.db >/dev/null
sleep 12; etcdctl --endpoints=127.0.0.1:12379 put last "after the checkpoint" >/dev/null
end -KILL
gzip -9n <snapshot.db >"$out/snapshot.db.gz"; pack alone alone

# Three members, whose messages pass through record.py; the leadership moves, then one of them is killed.
cluster=a=http://127.0.0.1:13381,b=http://127.0.0.1:13382,c=http://127.0.0.1:13383
python3 "$here/record.py" "$out/recorded.txt" 13381:12381 13382:12382 13383:12383 & recorder=$!
n=0; for name in a b c; do n=$((n + 1)); member $name 1237$n 1238$n 1338$n $cluster; done
fill 12371
for port in 12371 12372 12373; do
  etcdctl --endpoints=127.0.0.1:$port put "at-$port" 1 >/dev/null; etcdctl --endpoints=127.0.0.1:$port get "at-$port" >/dev/null
done
for port in 12371 12372 12373; do
  leader=$(etcdctl --endpoints=127.0.0.1:12371,127.0.0.1:12372,127.0.0.1:12373 endpoint status | grep -m1 'true,' | cut -d, -f1)
  other=$(etcdctl --endpoints=127.0.0.1:$port endpoint status | cut -d, -f2 | tr -d ' ')
  etcdctl --endpoints="$leader" move-leader "$other" >/dev/null 2>&1 || true
done
sleep 12; etcdctl --endpoints=127.0.0.1:12371 put last "after the checkpoint" >/dev/null; sleep 0.2
end -KILL; kill "$recorder"; wait "$recorder" || true
pack member-of-three b

# The store of a master, with a few objects.
"$program" master --name m1 --data-dir "$work/m1" --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
  --initial-cluster m1=https://127.0.0.1:14380 --secure-port 16443 >m1.log 2>&1 & processes="$processes $!"
until_true "$program" kubeconfig --pki-dir "$work/m1/pki" --server https://127.0.0.1:16443
"$program" kubeconfig --pki-dir "$work/m1/pki" --server https://127.0.0.1:16443 >config; export KUBECONFIG="$work/config"
until_true kubectl get namespace default
until_true kubectl create configmap settings --from-literal=colour=green
kubectl create deployment web --image=tern.local/web:1 --replicas=2 >/dev/null
kubectl create secret generic password --from-literal=word=swordfish >/dev/null
kubectl label configmap settings tier=front >/dev/null
sleep 12; kubectl create configmap last --from-literal=after=checkpoint >/dev/null; sleep 0.2
end -KILL
pack master-store "$work/m1/store"
ls -l "$out"
