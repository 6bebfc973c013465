#!/bin/sh
# Runs in the machine of machine.sh: installs the package, and starts a master with a worker, a Deployment and its Service.
set -eu
export KUBECONFIG=/etc/tern/kubeconfig HOME=/root
began=$(date +%s)
step() { echo "[$(($(date +%s) - began)) s] $*"; }
eventually() { # COMMAND...
  end=$(($(date +%s) + 600))
  until "$@" >/var/log/last 2>&1; do
    [ "$(date +%s)" -lt $end ] || { cat /var/log/last; echo "not in time: $*"; exit 1; }
    sleep 5
  done
}
trap '[ $? = 0 ] || journalctl --no-pager -n 60 -u tern-master -u tern-worker' EXIT
from_pod() { kubectl exec client -- /bin/busybox timeout 30 /bin/busybox "$@"; }
serves() { from_pod wget -q -O - http://hello | grep '^hello-'; }

step "$(uname -m), pages of $(getconf PAGESIZE) bytes"
ip link add eth0 type dummy
ip address add 192.0.2.10/24 dev eth0
ip link set eth0 up
ip route add default via 192.0.2.1

step "the package, the master, its worker"
dpkg -i /opt/tern.deb 2>/var/log/last || { cat /var/log/last; exit 1; }
tern sim --steps 200 >/var/log/last || { cat /var/log/last; exit 1; }
tern init --worker >/var/log/last 2>&1 || { cat /var/log/last; exit 1; }
eventually kubectl wait node/pi --for=condition=Ready --timeout=60s
[ "$(kubectl get node pi -o 'jsonpath={.status.nodeInfo.architecture} {.metadata.labels.kubernetes\.io/arch}')" = "arm64 arm64" ]
kubectl taint node pi node-role.kubernetes.io/control-plane-

step "a Deployment and its Service"
tern image load /opt/hello.tar
kubectl create deployment hello --image=example.com/hello:1
kubectl expose deployment hello --port=80 --target-port=8080
kubectl run client --image=example.com/hello:1 --command -- /bin/busybox sh -c 'echo started; exec /bin/busybox sleep 100000'
eventually kubectl wait pod --all --for=condition=Ready --timeout=60s

step "DNS, the Service, logs and memory"
eventually serves
[ "$(kubectl logs client)" = started ]
[ "$(from_pod uname -m)" = aarch64 ]
eventually kubectl top pod client
cat /var/log/last

step "the pods outlive a kill of the master and the worker"
systemctl kill --kill-whom=main --signal=KILL tern-master tern-worker
eventually serves
[ "$(kubectl get pods -o 'jsonpath={.items[*].status.containerStatuses[0].restartCount}')" = "0 0" ]
step "everything passed"
