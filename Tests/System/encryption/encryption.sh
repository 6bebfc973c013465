#!/bin/sh
# `make test-system NAME=encryption`, and a part of `make test-system NAME=vm`: switches a development cluster to
# encryption and back, and strikes it in between. Streams between pods must survive the switches, and a counter on each
# worker's wire must see no clear text between them. FAMILIES are the cluster's. CLOCK=1 also sets the machine's clock.
#   sh Tests/System/encryption/encryption.sh PROGRAM
set -eu
folder=$(mktemp -d)
mkdir "$folder/bin" "$folder/.tern"; cp "$1" "$folder/bin/tern"; cd "$folder"
export PATH="$folder/bin:$PATH:/usr/sbin:/sbin" KUBECONFIG="$folder/.tern/kubeconfig"
# With this, hosts take the flags of `tern config`, as the package's services do.
export TERN_HOST_VARIABLES=TERN_SUPERVISED=1
trap '[ $? = 0 ] || tail -n 30 .tern/log/w*.log; tern down --remove --yes && rm -r "$folder"' EXIT
trap 'exit 1' INT TERM
step() { echo "--- $(date +%T) $*"; }
fail() { echo "encryption: $*" >&2; exit 1; }
on() { host=$1; shift; tern host "$host" -- sh -ec "$*"; }
eventually() {
  end=$(($(cut -d. -f1 /proc/uptime) + 240))
  until "$@" >attempt.out 2>&1; do
    [ "$(cut -d. -f1 /proc/uptime)" -lt $end ] || fail "waited in vain for '$*': $(cat attempt.out)"
    sleep 1
  done
}
stages_are() {
  found=$(kubectl get nodes -o 'jsonpath={range .items[*]}{.metadata.annotations.tern\.dev/wireguard}{"\n"}{end}')
  echo "$found"; [ "$(echo "$found" | cut -d' ' -f1 | xargs)" = "$*" ]
}
verdict_has() { tern status | grep "$1"; }
address() { kubectl get pod "$1" -o "jsonpath={.status.podIPs[${2:-0}].ip}"; }
pods_meet() { for ip in $(kubectl get pod "$1" -o 'jsonpath={.status.podIPs[*].ip}'); do
  kubectl exec near -- ping -c 1 -W 2 -s 1400 "$ip" || return
done; }
watch_wire() { on "$1" "nft 'table inet wire; delete table inet wire; table inet wire { chain c {
  type filter hook prerouting priority -500; iifname eth0 udp dport 8472 counter
  iifname eth0 ip daddr 10.244.0.0/16 counter; iifname eth0 ip6 daddr fd00:10:244::/48 counter; }; }'"; }
wire_is_dark() { for name in w1 w2; do
  counters=$(on $name nft list table inet wire)
  ! echo "$counters" | grep 'packets [1-9]' || fail "$name has received clear text"
done; }
start_pod() { # NAME NODE
  kubectl run "$1" --image=tern.local/tools:1 \
    --overrides="{\"spec\": {\"nodeName\": \"$2\", \"terminationGracePeriodSeconds\": 0}}" --command -- nc -ll -p 7 -e cat
  kubectl wait "pod/$1" --for=condition=Ready --timeout=240s
}
echoed() { kubectl exec near -- cat "/tmp/$1" | wc -l; }
has_grown() { [ "$(echoed "$1")" -gt "$2" ]; }
# Each stream is one connection of full packets. The one to a node port is masqueraded on its way to the other node.
start_streams() {
  kubectl exec near -- sh -c "
    lines() { while printf '%3000s\n' secret; do sleep 0.2; done; }
    lines | nc $(address far) 7 | awk '{ print NR; fflush() }' >/tmp/direct &
    lines | nc $(kubectl get pod near -o 'jsonpath={.status.hostIP}') \
      $(kubectl get service far -o 'jsonpath={.spec.ports[0].nodePort}') | awk '{ print NR; fflush() }' >/tmp/port &
    ping -i 0.1 $(address far) >/tmp/pings &" </dev/null >/dev/null 2>&1 &
}
streams_have_survived() {
  for stream in direct port; do eventually has_grown $stream "$(echoed $stream)"; done
  kubectl exec near -- cat /tmp/pings | sed -n 's/.*seq=\([0-9]*\).*/\1/p' | sort -nu \
    | awk '$1 != NR - 1 { exit 1 } END { print NR " pings"; if (!NR) exit 1 }' || fail "a ping was lost"
}
end_streams() { kubectl delete pod near; start_pod near w1; }

tern up --masters 1 --ip-families "${FAMILIES:-IPv4,IPv6}" --timeout 600
# shellcheck disable=SC1091 # it adds kubectl to PATH
. .tern/env
start_pod near w1; start_pod far w2
kubectl expose pod far --type=NodePort --port=7
eventually pods_meet far

step "a worker without the program refuses the flag"
hide="mount --bind /dev/null $(command -v wg)"
on w2 "$hide"
! tern config set workers -- --encrypt-pod-traffic 2>refusal || fail "the flag was taken"
grep 'install wireguard-tools' refusal
on w2 "umount $(command -v wg)"

step "with a closed port the pair stays in clear text, and the verdict names it"
start_streams
eventually has_grown port 0
on w2 "nft 'table inet wall { chain c { type filter hook input priority 0; udp dport 8473 drop; }; }'"
tern config set workers -- --encrypt-pod-traffic
eventually verdict_has 'w1 and w2 exchange pod traffic in clear text: no handshake'

step "the port opens, and the pair switches"
on w2 nft delete table inet wall
eventually stages_are required required
on w1 ip -details link show tern.wg
watch_wire w1; watch_wire w2
streams_have_survived
eventually verdict_has '^health status: ok'
wire_is_dark

step "a network policy holds"
kubectl apply -f - <<'POLICY'
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: far}
spec: {podSelector: {matchLabels: {run: far}}, ingress: [{from: [{podSelector: {matchLabels: {run: friend}}}]}]}
POLICY
start_pod friend w1
asks() { [ "$(kubectl exec "$1" -- sh -c "(echo hello; sleep 1) | nc -w 3 $(address far) 7")" = hello ]; }
is_refused() { ! asks near; }
eventually is_refused; eventually asks friend
kubectl delete networkpolicy/far pod/friend
eventually pods_meet far

step "the devices are deleted while the worker is stopped"
worker=$(on w1 "pgrep -f '^[^ ]*tern/kubelet worker'")
on w1 kill -STOP "$worker"
on w1 'ip link delete tern.wg; sleep 2; ip link delete tern.1; sleep 2'
on w1 kill -CONT "$worker"
eventually pods_meet far
wire_is_dark

step "the Nodes lose their keys, as in a restore"
kubectl annotate nodes --all tern.dev/wireguard-
eventually stages_are required required
eventually pods_meet far

if [ -n "${CLOCK:-}" ]; then
  step "the clock goes back, so that each end refuses the other's handshakes"
  for shift in +1 -1; do
    date -s "$shift hour"
    for name in w1 w2; do on $name ip link set tern.wg down; done
    eventually pods_meet far
  done
fi

step "a worker loses its power, and starts while no master runs"
tunnel_end=$(kubectl get node w2 -o 'jsonpath={.spec.podCIDR}')
tern kill m1; tern kill w2 --power; tern start w2
eventually on w1 "busybox ping -c 1 -W 2 ${tunnel_end%/*}"
tern up --timeout 600
eventually pods_meet far
wire_is_dark

step "a new worker without the flag exchanges nothing, until it has the flag"
tern up --workers 3 --timeout 600
eventually verdict_has 'w1 and w3 exchange no pod traffic: w3 has published no key'
wire_is_dark
tern config apply
start_pod new w3
eventually pods_meet new
eventually verdict_has '^health status: ok'
wire_is_dark

step "the switch back"
end_streams; start_streams
eventually has_grown port 0
tern config unset workers encrypt-pod-traffic
eventually stages_are
streams_have_survived
for name in w1 w2 w3; do on $name '! ip link show tern.wg 2>/dev/null && ! nft list tables | grep encrypted'; done
eventually verdict_has '^health status: ok'
kubectl delete pod/near pod/far pod/new service/far
step "everything passed"
