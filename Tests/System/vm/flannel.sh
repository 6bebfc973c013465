#!/bin/sh
# The row `flannel` of rows.sh: a master and two workers with `--overlay none`, whose pods Flannel connects, as
# docs/operate/network.md says. The folder $FLANNEL has Flannel's kube-flannel.yml and its images as *.tar.
#   sh Tests/System/vm/flannel.sh SYSTEM PACKAGE KUBECTL
set -eu
cd "$(dirname "$0")/../../.."
. Tests/System/vm/lan.sh
. Tests/System/vm/cluster.sh
system=$1 package=$2 kubectl=$3
workers="w1 w2" all="m1 w1 w2" traefik=
out=$vm/flannel

install() { # NAME
  machine put "$1" "$package" /opt/tern.deb
  on "$1" 'apt-get install -y /opt/tern.deb'
}

pods_meet() { # by their own addresses, and through Flannel's device
  for pair in w1:w2 w2:w1; do
    here=${pair%:*} there=${pair#*:}
    address=$(on m1 "kubectl get pods -l app=on-$there -o 'jsonpath={.items[0].status.podIP}'")
    eventually 60 prints "^on-$there-" from_pod "$here" "wget -q -O - http://$address:8080"
    on "$here" "ip route get $address | grep -q 'dev flannel.1'" || fail "$here does not reach $address through Flannel"
    on "$here" 'test ! -e /sys/class/net/tern.1' || fail "$here has Tern's tunnel"
  done
}

works() { serves m1; pods_meet; }

begin
step "three machines with nothing but Debian"
for name in $all; do machine start "$name" "$system"; done
each "$all" install
machine put m1 "$kubectl" /usr/local/bin/kubectl

step "a cluster without a network: its nodes are not ready"
on m1 'tern init -- --overlay none' >"$out/commands"
each "$workers" on "$(grep 'tern join' "$out/commands" | grep -v -e --identity-key)"
for name in $workers; do
  eventually 90 prints 'cni plugin not initialized' on m1 "kubectl get node $name -o 'jsonpath={.status.conditions}'"
done

step "Flannel's manifest"
for archive in "$FLANNEL"/*.tar; do each "$workers" load "$archive"; done
apply "$FLANNEL/kube-flannel.yml"
eventually 180 on m1 "kubectl wait node $workers --for=condition=Ready --timeout=1s"
deploy
step "logs, exec, DNS, pods and Services across workers, node ports"
works

step "the workers' programs restart"
each "$workers" on 'systemctl restart tern-worker'
works
step "all machines lose their power, and start at once"
each "$all" lose_power
lan_on
each "$all" switch_on
works
step "everything passed"
