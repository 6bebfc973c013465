# Steps of the rows with several machines: a master m1, the workers w1 and w2, and perhaps more. To be sourced. The row sets
# `all` and `workers` to names of machines, `out` to a folder for logs, and `traefik` to that program or to nothing.
began=$(date +%s)
step() { echo "[$(($(date +%s) - began))s] $*"; }
machine() { sh Tests/System/vm/machine.sh "$@"; }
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

remove() { for name in $all; do machine remove "$name"; done; }

begin() {
  remove; rm -rf "$out"; mkdir -p "$out"
  # KEEP=1 leaves the machines running, for a look at a failure.
  [ -n "${KEEP:-}" ] || trap remove EXIT
  trap 'exit 1' INT TERM
}

# --- Pods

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
  [ -n "$traefik" ] || return 0
  step "Traefik in front of a site"
  IMAGE=tern.local/web:1 sh Tests/System/install/image.sh "$out/web.tar"
  IMAGE=tern.local/traefik:1 START='["/bin/traefik"]' ADD=$traefik sh Tests/System/install/image.sh "$out/traefik.tar"
  for image in web traefik; do each "$workers" load "$out/$image.tar"; done
  for file in controller site; do apply Tests/ClusterTests/Clients/ingress/$file.yaml; done
}

apply() { machine put m1 "$1" /opt/objects.yaml; on m1 'kubectl apply -f /opt/objects.yaml' >/dev/null; }

# --- The view of users

from_pod() { # WORKER COMMAND
  on "$master" "kubectl exec deployment/on-$1 --request-timeout=20s -- /bin/busybox timeout 5 /bin/busybox $2"
}
outside() { ip netns exec "$lan" timeout 5 busybox wget -Y off -q -O - "$@"; }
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
    eventually 60 from_pod "$here" 'nc kubernetes.default 443 -e /bin/busybox true'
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
