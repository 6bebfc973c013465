#!/bin/sh
# Runs on a test machine, as root: a stranger's first hour with the package, on a machine that is furnished as the argument
# says. `rows.sh` puts the package, kubectl and an image into /opt. With `restarted` as second argument it checks the same
# cluster after a restart of the machine.
set -eu
export DEBIAN_FRONTEND=noninteractive KUBECONFIG=/etc/tern/kubeconfig
feature=$1
began=$(date +%s)
step() { echo "[$(($(date +%s) - began))s] $*"; }
fail() { echo "$*" >&2; exit 1; }
install() { apt-get install -y --no-install-recommends "$@" >/var/log/install.log 2>&1 || { tail /var/log/install.log; exit 1; }; }
eventually() { # SECONDS COMMAND...
  end=$(($(date +%s) + $1)); shift
  until "$@" >/var/log/last 2>&1; do
    [ "$(date +%s)" -lt $end ] || { cat /var/log/last >&2; fail "not in time: $*"; }
    sleep 0.5
  done
}

memory() { cat "/sys/fs/cgroup/memory/memory.$1" 2>/dev/null || cat "/sys/fs/cgroup/memory.$2"; } # NAME_V1 NAME_V2

# What the machine had before Tern. Firewalls let in what the table of ports in docs/operate/network.md names, and ssh.
options=
prepare() { # FEATURE
  case $1 in
    plain|new-address) ;;
    open-firewall) prepare nftables; options=--open-firewall ;;
    1gib) [ "$(memory limit_in_bytes max)" = 1073741824 ] || fail "the machine's memory is not limited to 1 GiB" ;;
    ufw)
      install ufw
      for port in 22,6443,2379,2380,10250,10256/tcp 30000:32767/tcp 8472/udp; do ufw allow "$port"; done >/dev/null
      ufw --force enable >/dev/null ;;
    firewalld)
      install firewalld
      systemctl enable --now firewalld
      for port in 6443 2379-2380 10250 10256 30000-32767; do firewall-cmd -q --permanent --add-port=$port/tcp; done
      firewall-cmd -q --permanent --add-port=8472/udp
      firewall-cmd -q --reload ;;
    nftables)
      install nftables
      cat >/etc/nftables.conf <<'RULES'
flush ruleset
table inet filter {
  chain input {
    type filter hook input priority filter; policy drop;
    iif lo accept
    ct state established,related accept
    ip protocol icmp accept
    meta l4proto ipv6-icmp accept
    tcp dport { 22, 6443, 2379, 2380, 10250, 10256, 30000-32767 } accept
    udp dport 8472 accept
  }
  chain forward { type filter hook forward priority filter; policy drop; }
}
RULES
      systemctl enable --now nftables ;;
    resolved)
      install systemd-resolved libnss-resolve
      getent hosts outside.test >/dev/null || fail "the machine itself resolves no names" ;;
    docker)                                                # beside Tern's own containerd: Docker drops forwarded packets
      install docker.io
      eventually 60 systemctl is-active docker ;;
    containerd|containerd-systemd)
      install containerd runc containernetworking-plugins
      # A container may not have the right to give its processes a better score.
      sed -i '/io.containerd.grpc.v1.cri"\]$/a restrict_oom_score_adj = true' /etc/containerd/config.toml
      if [ "$1" = containerd-systemd ]; then
        cat >>/etc/containerd/config.toml <<'SETTINGS'
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = true
SETTINGS
      fi
      systemctl restart containerd
      ctr -n k8s.io images import /opt/pause.tar >/dev/null
      for version in 3.8 3.10; do ctr -n k8s.io images tag registry.k8s.io/pause:3.6 registry.k8s.io/pause:$version >/dev/null; done
      options="--container-runtime-endpoint unix:///run/containerd/containerd.sock" ;;
    crio)                                                  # without a file of settings
      install conmon crun skopeo iptables
      printf '%s\n' '[Service]' 'Type=notify' 'ExecStart=/usr/local/bin/crio' '[Install]' 'WantedBy=multi-user.target' \
        >/etc/systemd/system/crio.service
      systemctl enable --quiet --now crio
      load /opt/pause.tar "$(crio status config | sed -n 's/^ *pause_image = "\(.*\)"/\1/p')"
      options="--container-runtime-endpoint unix:///run/crio/crio.sock" ;;
    *) fail "no machine is furnished with $1" ;;
  esac
}

load() { # ARCHIVE IMAGE
  case $feature in
    containerd*) ctr -n k8s.io images import "$1" ;;
    crio) skopeo copy "docker-archive:$1" "containers-storage:$2" ;;
    *) tern image load "$1" ;;
  esac >/dev/null
}

from_pod() { kubectl exec client -- /bin/busybox timeout 10 /bin/busybox "$@"; }

serves() { # SECONDS: until the first answer
  step "DNS, Service, API, logs"
  eventually "$1" from_pod wget -q -O - http://hello
  grep -q '^hello-' /var/log/last || fail "the Service answers: $(cat /var/log/last)"
  eventually 60 from_pod sh -c '/bin/busybox nslookup outside.test | /bin/busybox grep -q 192.0.2.1'
  eventually 60 from_pod sh -c '/bin/busybox nc kubernetes.default 443 </dev/null'
  eventually 60 sh -c 'kubectl logs client | grep -q started'
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    eventually 5 sh -c 'kubectl exec client -- /bin/busybox cat /sys/fs/cgroup/memory.max | grep -qx 67108864'
  fi
  eventually 60 tern doctor
}

names_new_address() {
  tern doctor >/var/log/doctor.log 2>&1 || true
  cat /var/log/doctor.log
  grep -o 'tern init --advertise-address [0-9.]*[0-9]' /var/log/doctor.log >/var/log/advice
}

if [ "${2:-}" = restarted ]; then
  case $feature in
    open-firewall) nft list chain inet filter forward | grep -q 'policy drop' || fail "the firewall is off" ;;
    new-address)
      step "tern doctor names the command for the new address"
      eventually 90 names_new_address
      sh -ex /var/log/advice >/dev/null ;;
  esac
  serves 180
  step "everything passed after the restart"
  exit
fi

step "before Tern: $feature"
prepare "$feature"

step "the package, the master, its worker"
apt-get install -y /opt/tern.deb >/var/log/install.log 2>&1 || { tail /var/log/install.log; exit 1; }
tern sim --steps 500
tern init --worker --worker-options "$options" >/var/log/init.log 2>&1 || { cat /var/log/init.log; exit 1; }
node=$(hostname)
eventually 90 kubectl wait "node/$node" --for=condition=Ready --timeout=1s
kubectl taint node "$node" node-role.kubernetes.io/control-plane- >/dev/null

step "what tern doctor advises"
if [ "$feature" = open-firewall ]; then eventually 90 tern doctor
elif ! tern doctor >/var/log/doctor.log 2>&1; then
  grep -v '^ok' /var/log/doctor.log || true
  sed -n '/ -> on .*: tern doctor/d; s/^.* -> //p' /var/log/doctor.log >/var/log/advice
  [ -s /var/log/advice ] || fail "tern doctor finds a fault and names no command"
  sh -e /var/log/advice
  eventually 30 tern doctor
fi

step "a Deployment and its Service"
load /opt/hello.tar example.com/hello:1
kubectl create deployment hello --image=example.com/hello:1 --replicas=2 >/dev/null
kubectl expose deployment hello --port=80 --target-port=8080 >/dev/null
# CRI-O gives a pod of the class Guaranteed a better score, which a container may not have the right to do.
requests='{}'; [ "$feature" != crio ] || requests='{cpu: 100m}'
kubectl apply -f - >/dev/null <<POD
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: example.com/hello:1
    command: [/bin/busybox, sh, -c, "echo started; exec /bin/busybox sleep 100000"]
    resources: {requests: $requests, limits: {cpu: 500m, memory: 64Mi}}
POD
kubectl rollout status deployment/hello --timeout=120s >/dev/null
eventually 60 kubectl wait pod/client --for=condition=Ready --timeout=1s
serves 60

step "memory and disk"
for unit in tern-master tern-worker; do
  ps -o rss= --pid "$(systemctl show -P MainPID $unit)" | awk -v "unit=$unit" '{ print unit ": " int($1 / 1024) " MiB" }'
done
ps -e -o rss=,args= | awk '$3 == "node-proxy" { print "node proxy: " int($1 / 1024) " MiB" }'
if [ "$feature" = 1gib ]; then
  memory stat stat | awk '$1 == "total_rss" || $1 == "anon" { print "all processes, without files: " int($2 / 1048576) " MiB" }'
  memory oom_control events | grep -qx 'oom_kill 0' || fail "the kernel ended a process for want of memory"
fi
du -shx /var/lib/tern | cut -f1 | sed 's/^/\/var\/lib\/tern: /'
step "everything passed"
