#!/bin/sh
# The rows `five` and `five-nftables` of rows.sh: three masters and two workers on bare machines whose firewalls refuse what
# they do not know, by the commands of docs/cluster.md. Then machines restart: a worker, a master, and all at once.
#   sh Tests/VM/five.sh SYSTEM FEATURE PACKAGE KUBECTL
set -eu
cd "$(dirname "$0")/../.."
. Tests/VM/lan.sh
system=$1 feature=$2 package=$3 kubectl=$4
masters="m1 m2 m3" workers="w1 w2" all="m1 m2 m3 w1 w2"
out=$vm/five
balancers="--cloud-provider static --load-balancer-addresses 10.99.0.210-10.99.0.220"

began=$(date +%s)
step() { echo "[$(($(date +%s) - began))s] $*"; }
machine() { sh Tests/VM/machine.sh "$@"; }
on() { machine run "$1" "export DEBIAN_FRONTEND=noninteractive KUBECONFIG=/etc/tern/kubeconfig; set -e; $2"; }
each() { # NAMES FUNCTION [ARGUMENT]: FUNCTION NAME ARGUMENT for all of these machines at once
  for name in $1; do "$2" "$name" "${3:-}" >"$out/$name.log" 2>&1 & eval "$name=\$!"; done
  for name in $1; do eval "wait \$$name" || { tail -n 20 "$out/$name.log" >&2; fail "on $name: $2 ${3:-}"; }; done
}
eventually() { # SECONDS COMMAND...
  end=$(($(date +%s) + $1)); shift
  until "$@" >"$out/last.log" 2>&1; do
    [ "$(date +%s)" -lt $end ] || { cat "$out/last.log" >&2; fail "not in time: $*"; }
    sleep 1
  done
}

# --- Machines and their firewalls

firewall_of() { # NAME
  case $feature-$1 in five-nftables-*) echo nftables ;; *-m2|*-w2) echo firewalld ;; *) echo ufw ;; esac
}

close() { # NAME: a firewall as it is after its installation
  on "$1" "apt-get install -y --no-install-recommends $(firewall_of "$1")"
  case $(firewall_of "$1") in
    ufw) on "$1" 'ufw --force enable' ;;
    firewalld) on "$1" 'systemctl enable --now firewalld' ;;
    nftables) on "$1" 'printf "%s\n" "flush ruleset" "table inet filter {" \
      "chain input { type filter hook input priority filter; policy drop; iif lo accept; ct state established,related accept; }" \
      "chain forward { type filter hook forward priority filter; policy drop; }" "}" >/etc/nftables.conf
      systemctl enable --now nftables' ;;
  esac
}

open() { # NAME 'PORT/PROTOCOL ...'
  for port in $2; do
    case $(firewall_of "$1") in
      ufw) on "$1" "ufw allow $(echo "$port" | tr - :)" ;;
      firewalld) on "$1" "firewall-cmd --permanent --add-port=$port; firewall-cmd --add-port=$port" ;;
      nftables) on "$1" "echo 'add rule inet filter input ${port#*/} dport ${port%/*} accept' >>/etc/nftables.conf
        systemctl reload nftables" ;;
    esac
  done
}

furnish() { # NAME
  close "$1"
  machine put "$1" "$package" /opt/tern.deb
  machine put "$1" "$kubectl" /usr/local/bin/kubectl
}

# --- The cluster

advice() { sed -n 's/^ *-> \(on [^:]*: \)\{0,1\}//p' "$1" | grep . || fail "no command is named: $(cat "$1")"; }
refused() { # FILE PATTERN NAME COMMAND: the command fails and says why
  ! on "$3" "$4" >"$1" 2>&1 && grep -q "$2" "$1" || fail "'$4' on $3 does not fail with '$2': $(cat "$1")"
}

found() {
  step "the package; three masters and their ports"
  each "$all" on 'apt-get install -y /opt/tern.deb'
  on m1 "tern init -- $balancers" >"$out/commands"
  command=$(grep 'tern join.*--identity-key' "$out/commands")
  refused "$out/m2.joined" 'firewall lets in TCP port 6443' m2 "$command"
  if [ "$(firewall_of m1)" = nftables ]; then open m1 '6443/tcp 2379/tcp 2380/tcp'
  else named=$(advice "$out/commands"); on m1 "$named" >/dev/null; fi
  each "m2 m3" open '6443/tcp 2379/tcp 2380/tcp'
  for name in m2 m3; do on $name "$command"; on $name 'grep -q load-balancer-addresses /etc/tern/master.env'; done

  step "two workers and their ports"
  each "$workers" open '10256/tcp 30000-32767/tcp'
  each "$workers" join
  eventually 90 on m1 "kubectl wait node $workers --for=condition=Ready --timeout=1s"
  for name in $all; do eventually 90 on "$name" 'tern doctor --quiet'; done
}

join() { # NAME
  command=$(grep 'tern join' "$out/commands" | grep -v -e --identity-key)
  if [ "$(firewall_of "$1")" = nftables ]; then
    open "$1" '10250/tcp 8472/udp'
    # Commands for nftables last until the next start: there the worker opens the firewall itself.
    on "$1" "$command -- --open-firewall"
    return
  fi
  on "$1" "$command" >"$out/$1.joined"
  named=$(advice "$out/$1.joined"); on "$1" "$named"
}

forget_ports() {
  [ "$(firewall_of w1)" = ufw ] || return 0
  step "a worker's ports are closed again: tern doctor names them, and its commands open them"
  on w1 'ufw delete allow 10250/tcp; ufw delete allow 8472/udp' >/dev/null
  refused "$out/m1.doctor" 'node w1: .*port 10250' m1 'tern doctor'
  refused "$out/w1.doctor" 'trouble overlay' w1 'tern doctor'
  for name in m1 w1; do named=$(advice "$out/$name.doctor"); on w1 "$named" >/dev/null; done
  for name in m1 w1; do eventually 30 on $name 'tern doctor --quiet'; done
}

load() { # NAME ARCHIVE
  machine put "$1" "$2" /opt/image.tar
  on "$1" 'tern image load /opt/image.tar'
}

deploy() {
  step "a Deployment with its Service on each worker"
  each "$workers" load "$vm/hello.tar"
  for name in $workers; do cat <<OBJECTS; done >"$out/objects.yaml"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: on-$name}
spec:
  selector: {matchLabels: {app: on-$name}}
  template:
    metadata: {labels: {app: on-$name}}
    spec:
      nodeSelector: {kubernetes.io/hostname: $name}
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: "example.com/hello:1", command: [/bin/busybox, sh, -c, "echo started; exec /bin/start"]}]
---
apiVersion: v1
kind: Service
metadata: {name: on-$name}
spec: {type: NodePort, selector: {app: on-$name}, ports: [{port: 80, targetPort: 8080, nodePort: 3000${name#w}}]}
OBJECTS
  apply "$out/objects.yaml"
  [ -n "$traefik" ] || { echo "no traefik on PATH or in .build/tools: the ingress is left out"; return; }
  step "Traefik in front of a site"
  IMAGE=tern.local/web:1 sh Tests/Install/image.sh "$out/web.tar"
  IMAGE=tern.local/traefik:1 START='["/bin/traefik"]' ADD=$traefik sh Tests/Install/image.sh "$out/traefik.tar"
  for image in web traefik; do each "$workers" load "$out/$image.tar"; done
  for file in controller site; do apply Tests/ClusterTests/Clients/ingress/$file.yaml; done
}

apply() { machine put m1 "$1" /opt/objects.yaml; on m1 'kubectl apply -f /opt/objects.yaml' >/dev/null; }

# --- What users see

from_pod() { # WORKER COMMAND
  on "$master" "kubectl exec deployment/on-$1 --request-timeout=20s -- /bin/busybox timeout 5 /bin/busybox $2"
}
outside() { ip netns exec "$lan" timeout 5 /bin/busybox wget -Y off -q -O - "$@"; }
prints() { pattern=$1; shift; "$@" >"$out/answer" && grep "$pattern" "$out/answer"; }

ingress() {
  address=$(on "$master" 'kubectl get ingress site -n ingress -o "jsonpath={.status.loadBalancer.ingress[0].ip}"')
  for place in "$address" "$(lan_address w1)" "$(lan_address w2)"; do
    prints '^site-' outside --header 'Host: site.example' "http://$place/" || { echo "no site at '$place'"; return 1; }
  done
}

serves() { # MASTER: through which kubectl asks
  master=$1
  for pair in w1:w2 w2:w1; do
    here=${pair%:*} there=${pair#*:}
    eventually 180 prints "^on-$there-" from_pod "$here" "wget -q -O - http://on-$there"
    eventually 60 prints 192.0.2.1 from_pod "$here" 'nslookup -type=a outside.test'
    eventually 60 from_pod "$here" 'nc kubernetes.default 443'
    eventually 60 prints started on "$master" "kubectl logs deployment/on-$here"
    eventually 60 prints "^on-$there-" outside "http://$(lan_address "$here"):3000${there#w}/"
  done
  [ -z "$traefik" ] || eventually 180 ingress
  for name in $all; do eventually 120 on "$name" 'tern doctor --quiet'; done
}

# --- Restarts

is_off() { machine list | grep "^$1 .* stopped"; }
switch_off() { on "$1" 'systemctl poweroff' || true; eventually 150 is_off "$1"; machine stop "$1"; }
lose_power() { machine stop "$1"; }
switch_on() { machine start "$1"; }

restarts() {
  for victim in $workers; do
    step "the worker $victim is switched off in order, and on"
    switch_off "$victim"; switch_on "$victim"
    serves m2
  done
  step "the first master loses its power: the others take writes"
  lose_power m1
  eventually 30 on m2 'kubectl create configmap without-m1 --dry-run=client -o yaml | kubectl apply --request-timeout=5s -f -'
  switch_on m1
  serves m1
  step "all machines lose their power, and start at once"
  each "$all" lose_power
  lan_on
  each "$all" switch_on
  serves m3
  on m1 'kubectl get configmap without-m1' >/dev/null
}

remove() { for name in $all; do machine remove "$name"; done; }
traefik=$(PATH=$PATH:$PWD/.build/tools command -v traefik) || true
remove; rm -rf "$out"; mkdir -p "$out"
# KEEP=1 leaves the machines running, for a look at a failure.
[ -n "${KEEP:-}" ] || trap remove EXIT
trap 'exit 1' INT TERM
step "five machines with nothing but Debian and a firewall"
for name in $all; do machine start "$name" "$system"; done
each "$all" furnish
found
forget_ports
deploy
step "logs, exec, DNS, Services across workers, node ports, the ingress"
serves m1
restarts
step "everything passed"
