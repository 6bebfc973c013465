#!/bin/sh
# Runs inside the virtual machine of `make test-system NAME=vm`; /opt/test holds the program and kubectl.
set -eu
export PATH=/opt/work:/opt/test:$PATH HOME=/root
step() { echo "--- $*"; }
[ -e /sys/fs/cgroup/cgroup.controllers ] || { echo "this machine has no cgroup v2"; exit 1; }
mkdir -p /opt/work; cd /opt/work
cp /opt/test/tern /opt/test/kubectl .
mkdir -p .tern                                             # the cluster belongs to this folder
# The machine's disk keeps nothing, so the console must say why a step has failed.
explain() {
  set +e
  top -b -n 1 | head -n 20
  kubectl get nodes,pods -o wide --request-timeout=60s
  kubectl get events --request-timeout=60s | tail -n 40
  tail -n 30 .tern/log/w*.log
}
trap '[ $? = 0 ] || { explain; exit 1; }' EXIT

step "the development cluster"
./tern up --ip-families IPv4,IPv6 --timeout 600             # an emulated machine is slow
. .tern/env
if grep 'warning.*kernel setting.*forwarding' .tern/log/w*.log; then exit 1; fi
kubectl create deployment web --image=tern.local/web:1 --replicas=4
kubectl rollout status deployment/web --timeout=120s
kubectl apply -f - <<'POD'
apiVersion: v1
kind: Pod
metadata: {name: limited}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: tern.local/tools:1
    resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {cpu: 500m, memory: 64Mi}}
POD
kubectl wait pod/limited --for=condition=Ready --timeout=60s
sh /opt/test/cgroups.sh tern.local/tools:1
step "a Service by its name and by each of its addresses"
kubectl create service clusterip web --tcp=80:8080 --dry-run=client -o json >service.json
kubectl patch -f service.json --local --type=merge -p '{"spec": {"ipFamilyPolicy": "RequireDualStack"}}' -o json \
  | kubectl apply -f -
addresses=$(kubectl get service web -o 'jsonpath={.spec.clusterIPs[0]} [{.spec.clusterIPs[1]}]')
case $addresses in *.*:*) ;; *) echo "the Service has the addresses $addresses"; exit 1 ;; esac
for host in web.default $addresses; do
  kubectl exec limited -- timeout 20 wget -q -O - "http://$host"
done
kubectl get nodes,pods -o wide
step "a host that dies comes back"
tern pause w1; tern kill w1; tern start w1
# The node may still be Ready from before, so only a new pod shows that it works.
kubectl run returned --image=tern.local/web:1 --overrides='{"spec": {"nodeName": "w1"}}'
kubectl wait pod/returned --for=condition=Ready --timeout=240s
tern down
trap - EXIT
step "encryption with the kernel's WireGuard"
cp /opt/test/wireguard/wg /usr/bin/
CLOCK=1 sh /opt/test/encryption.sh ./tern
