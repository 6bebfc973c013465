#!/bin/sh
# The row `five` of rows.sh: three masters and two workers on bare machines whose firewalls refuse what
# they do not know, by the commands of docs/start/install.md. Then machines restart: a worker, a master, and all at once.
#   sh Tests/System/vm/five.sh SYSTEM PACKAGE KUBECTL
set -eu
cd "$(dirname "$0")/../../.."
. Tests/System/vm/lan.sh
. Tests/System/vm/cluster.sh
system=$1 package=$2 kubectl=$3
masters="m1 m2 m3" workers="w1 w2" all="m1 m2 m3 w1 w2"
out=$vm/five
balancers="--cloud-provider static --load-balancer-addresses 10.99.0.210-10.99.0.220"

# --- Machines and their firewalls

firewall_of() { case $1 in m2|w2) echo firewalld ;; *) echo ufw ;; esac; }

close() { # NAME: a firewall as it is after its installation
  on "$1" "apt-get install -y --no-install-recommends $(firewall_of "$1")"
  case $(firewall_of "$1") in
    ufw) on "$1" 'ufw --force enable' ;;
    firewalld) on "$1" 'systemctl enable --now firewalld' ;;
  esac
}

open() { # NAME 'PORT/PROTOCOL ...'
  for port in $2; do
    case $(firewall_of "$1") in
      ufw) on "$1" "ufw allow $(echo "$port" | tr - :)" ;;
      firewalld) on "$1" "firewall-cmd --permanent --add-port=$port; firewall-cmd --add-port=$port" ;;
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
  named=$(advice "$out/commands"); on m1 "$named" >/dev/null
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
  on "$1" "$command" >"$out/$1.joined"
  named=$(advice "$out/$1.joined"); on "$1" "$named"
}

forget_ports() {
  step "a worker's ports are closed again: tern doctor names them, and its commands open them"
  on w1 'ufw delete allow 10250/tcp; ufw delete allow 8472/udp' >/dev/null
  refused "$out/m1.doctor" 'node w1: .*port 10250' m1 'tern doctor'
  refused "$out/w1.doctor" 'trouble overlay' w1 'tern doctor'
  for name in m1 w1; do named=$(advice "$out/$name.doctor" | grep -v '^tern doctor'); on w1 "$named" >/dev/null; done
  for name in m1 w1; do eventually 30 on $name 'tern doctor --quiet'; done
}

restarts() {
  # systemd waits 90 s for containers that ignore SIGTERM.
  step "a worker is switched off in order"
  switch_off w1
  step "it is switched on; the other one loses its power, and starts again"
  switch_on w1
  lose_power w2; switch_on w2
  serves m2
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

traefik=$(PATH=$PATH:$PWD/.build/tools command -v traefik) \
  || echo "no traefik on PATH or in .build/tools: the ingress is left out"
begin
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
