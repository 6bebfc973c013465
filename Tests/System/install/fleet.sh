# Machines that come and go, also by commands that are interrupted, repeated or run on the wrong machine.
# shellcheck shell=sh disable=SC2154,SC2034 # run.sh sources this after machines.sh
. Tests/System/install/cluster.sh
server=red

bare() { # NAME LAST-BYTE
  boot "$1" "10.99.0.$2"
  on "$1" test -x /usr/bin/tern || on "$1" apt-get install -y /opt/tern.deb age rclone >/dev/null
}
join() { # NAME ROLE ARGUMENTS
  on "$1" sh -c "$(on $server tern token create --join "$2" --ttl 1h | grep 'tern join') ${3:-}"
}
ready() { eventually 120 kubectl wait node "$@" --for=condition=Ready --timeout=1s; }
has() { # NODES MASTERS
  found="$(kubectl get nodes -o 'jsonpath={.items[*].metadata.name}'); $(on $server tern member list | cut -f2 | sort | xargs)"
  [ "$found" = "$1; $2" ] || fail "the cluster has '$found', not '$1; $2'"
}
interrupt() { # NAME PATTERN COMMAND: kills the command when it has printed the pattern
  on "$1" sh -c ": >/tmp/said; $3 >/tmp/said 2>&1 &
    until grep -q '$2' /tmp/said; do kill -0 \$! || { cat /tmp/said; exit 1; }; sleep 0.05; done; kill -KILL \$!"
}
is_erased() { # NAME: no key, token or process
  ! on "$1" sh -c 'grep -rlsE -D skip "PRIVATE KEY|client-key-data|^eyJ" /etc/tern /var/lib/tern /var/lib/kubelet /run /tmp
    find /var/lib/tern /etc/tern -mindepth 1 ! -name mine 2>/dev/null; pgrep -a "^tern|d-shim"' | grep .
}
replace() { # LOST NEW
  eventually 90 on $server tern replace "$1" --yes
  on "$2" sh -c "$(on $server tern replace "$1" --yes | grep 'tern join')"
  ready "$1"
}

found_fleet() {
  step "three masters, of which blue runs pods, and the worker gray"
  bare red 1; bare green 2; bare blue 3; bare gray 4; bare spare 5
  on red tern init --api-address $api >/dev/null
  join green master; join blue master --worker; join gray worker
  ready blue gray
  sh Tests/System/install/image.sh "$work/hello.tar"
  for name in blue gray; do cp "$work/hello.tar" "$work/$name/opt/"; on $name tern image load /opt/hello.tar; done
  kubectl create deployment hello --image=example.com/hello:1 --dry-run=client -o yaml \
    | sed 's/^      containers:/      terminationGracePeriodSeconds: 1\n&/' | kubectl apply -f -
  kubectl rollout status deployment/hello --timeout=120s
  kubectl taint node blue node-role.kubernetes.io/control-plane-
}

config() { on red tern config "$@"; }
pods_max() { [ "$(kubectl get node "$1" -o 'jsonpath={.status.capacity.pods}')" = "$2" ]; }
starts() { for each in red green blue gray; do on $each systemctl show -P InvocationID tern-master tern-worker; done; }
audits() { on "$1" grep -q /readyz /var/log/tern/audit.log; }

try_config() {
  step "wrong flags restart nothing"
  before=$(starts)
  on red test ! -e /var/lib/tern/cluster-flags; config
  refused 'run this on one' on gray tern config
  refused 'no-such' config set masters -- --no-such
  refused 'malformed' config set workers -- --eviction-hard nonsense
  refused 'audit-policy-file' config set masters -- --audit-policy-file /etc/hostname
  refused 'does not keep' config set masters -- --data-dir /srv
  refused 'has no worker/red' config set worker/red -- --max-pods 20
  [ "$(starts)" = "$before" ] || fail "a service has restarted"

  step "flags for all masters, with a file; for all workers; and for one"
  printf 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, nonResourceURLs: [/readyz]}]\n' >"$work/red/root/audit.yaml"
  audit='tern config set masters -- --audit-policy-file /root/audit.yaml --audit-log-path /var/log/tern/audit.log'
  interrupt red 'restarting' "$audit"
  on red sh -c "$audit"
  on red sh -c "$audit" | grep ' 0 of the services'
  audits red; audits green; audits blue
  config set workers -- --max-pods 60
  config set worker/gray -- --max-pods 20 --pod-max-pids 77 2>&1 | grep 'wins for --pod-max-pids'
  eventually 30 pods_max blue 60; eventually 30 pods_max gray 20; config
  ! on red grep -rq /root/audit.yaml /var/lib/tern/store || fail "the store has the flags unencrypted"
}

try_going_back() {
  step "the last master ends with the new flags: all go back"
  on red tern member transfer red
  for name in green blue; do echo 'TERN_MASTER_OPTIONS="--cloud-provider none"' >>"$work/$name/etc/tern/master.env"; done
  refused 'was undone' config set masters -- --cloud-provider static --load-balancer-addresses nonsense
  cat "$work/refused.out"; config

  step "without the command, a machine goes back by itself"
  interrupt red 'restarting' 'tern config set worker/gray --timeout 15s -- --max-pods 33'
  eventually 30 pods_max gray 33; eventually 60 pods_max gray 20
  on red tern turn resume

  step "of two commands the later one is refused"
  config set masters -- --event-ttl 24h >"$work/earlier.out" 2>&1 &
  eventually 60 grep restarting "$work/earlier.out"
  refused 'holds the maintenance lock' on green tern config apply
  wait $!; config; config unset masters event-ttl

  step "a master starts with its flags without a majority"
  for name in red green blue; do on $name systemctl stop tern-master; done
  on green sh -c 'rm /var/log/tern/audit.log; systemctl start tern-master'
  kubectl --server https://10.99.0.2:6443 --request-timeout 10s get --raw /readyz >/dev/null 2>&1 || true
  eventually 30 audits green
  for name in red blue; do on $name systemctl start tern-master; done
  eventually 60 config; ready blue gray
}

try_offsite() {
  step "the leader makes offsite backups with credentials that the store has encrypted"
  # shellcheck disable=SC2016 # for the machine's shell
  on red sh -ec 'cd /root; rm -f key; age-keygen -o key; printf "[far]\ntype = local\n# the password\n" >rclone.conf
    tern member transfer green
    tern offsite enable far:/var/log/tern/far --rclone-config rclone.conf --recipient "$(age-keygen -y key)" --schedule "@every 5s"'
  eventually 60 on green sh -c 'ls /var/log/tern/far/tern-*.age'
  on red tern offsite disable --yes
  ! on red grep -rq 'the password' /var/lib/tern/store || fail "the store has the credentials unencrypted"
}

try_copy() {
  step "a copy reaches no machine of its original"
  on red sh -c 'rm -rf /opt/saved; tern backup /opt/saved'; cp "$work"/red/opt/saved/* "$work/spare/opt/backup"
  on spare sh -c 'tern restore /opt/backup --yes && tern init' >/dev/null
  audits spare; on spare rm /var/log/tern/audit.log
  kubectl exec deployment/hello -- /bin/busybox true
  server=spare
  refused 'no preferred addresses' kubectl exec deployment/hello -- /bin/busybox true
  refused 'no preferred addresses' kubectl get --raw /api/v1/nodes/gray/proxy/pods
  server=red
  refused 'nothing was changed' on spare tern remove gray --yes
  refused 'last master' on spare tern remove red --yes
  refused 'tern-master runs' on spare tern remove red --local --yes
  on spare tern stop
  refused 'this machine is red' on spare tern remove spare --local --yes
  on spare tern remove red --local --yes
  is_erased spare; has "blue gray" "blue green red"
}

try_wrong_joins() {
  step "a join with a wrong flag changes nothing"
  refused 'no-such' join spare master '-- --no-such'
  refused 'no-such' join spare master '--worker --worker-options --no-such'
  refused 'no-such' join spare worker '-- --no-such'
  is_erased spare; has "blue gray" "blue green red"
}

try_refusals() {
  step "a removal that is wrong changes nothing"
  refused 'has no machine' on red tern remove grey --yes
  refused 'not confirmed' on red sh -c 'echo no | tern remove gray'
  refused 'on 10.99.0.2' on red tern remove green --yes
  refused 'run this on one' on gray tern remove gray --yes
  refused 'not lost' on red tern remove green --lost --yes
  refused 'not lost' on red tern replace gray
  echo '{"request": "{\"kind\": \"erase\"}"}' \
    | refused 'has not signed' kubectl create --raw /api/v1/nodes/gray/proxy/tern/machine/order -f -
  kubectl run single --image=example.com/hello:1 --overrides '{"spec": {"nodeName": "gray", "terminationGracePeriodSeconds": 1}}'
  refused 'default/single' on red tern remove gray --yes
  kubectl create poddisruptionbudget hello --selector app=hello --min-available 2
  kubectl create poddisruptionbudget single --selector run=single --min-available 1
  kubectl wait pod single --for=condition=Ready --timeout=60s
  refused 'disruption budget' on red tern remove gray --yes --accept-data-loss --timeout 3s
  [ -z "$(kubectl get node gray -o 'jsonpath={.spec.unschedulable}')" ] || fail "gray stays cordoned"
  kubectl delete poddisruptionbudget/hello poddisruptionbudget/single pod/single
}

try_removals() {
  step "a worker is removed, and joins again"
  interrupt red 'moving the pods' 'tern remove gray --yes'
  on green sh -c 'echo yes | tern remove gray'
  eventually 60 is_erased gray; has blue "blue green red"
  on red tern remove gray --yes | grep -q 'gray is removed, since' || fail "a repeated removal does not succeed"
  kubectl rollout status deployment/hello --timeout=120s
  join gray worker; ready gray; pods_max gray 60; on gray tern image load /opt/hello.tar

  step "the leader is removed, with a power cut in the middle, and joins again"
  on blue sh -ec 'tern backup /var/backups/tern; touch /etc/tern/mine; tern member transfer blue'
  interrupt blue 'the masters are now' 'tern remove blue --yes'
  power_off blue; bare blue 3
  refused 'being removed' on blue tern init
  on blue tern remove blue --yes
  is_erased blue; on blue test -e /etc/tern/mine; on blue sh -c 'ls /var/backups/tern/tern-*.tar.gz'; has gray "green red"
  kubectl rollout status deployment/hello --timeout=120s
  join blue master --worker; ready blue
}

try_replacements() {
  step "a lost master is replaced, and then found"
  kubectl label node blue gray rack=7
  config set worker/gray -- --max-pods 20
  power_off blue
  refused 'nothing was changed' config set masters --timeout 10s -- --event-ttl 24h
  eventually 60 refused 'no quorum' on green sh -c 'tern remove green </dev/null'
  eventually 90 on $server tern replace blue --yes
  joining=$(on $server tern replace blue --yes | grep 'tern join')
  on spare systemctl mask --runtime tern-master   # the first join ends when it starts the master
  case $(on spare sh -c "$joining" 2>&1) in *'is ready'*) fail "the masked master has started" ;; esac
  on spare systemctl unmask --runtime tern-master
  on spare sh -c "$joining"; ready blue
  on spare grep -q "//$api:" /etc/tern/kubeconfig || fail "a repeated join has not written the shared address"
  bare blue 3
  refused 'add --local' on blue tern remove blue --yes
  on blue sh -c 'tern stop && tern remove blue --local --yes'
  is_erased blue

  step "a lost worker is replaced"
  power_off gray
  replace gray blue
  has "blue gray" "blue green red"
  [ "$(kubectl get nodes -l rack=7 -o name | wc -l)" = 2 ] || fail "a label is lost"
  audits spare; pods_max blue 60; pods_max gray 20; config
}

try_shrinking() {
  step "a lost master is removed, and then the leader of two"
  power_off spare
  eventually 90 refused 'add --lost' on red tern remove blue --yes
  on red tern remove blue --lost --yes
  on green sh -ec 'tern member transfer green; tern remove green --yes'
  is_erased green; ready gray; has gray red
  kubectl create configmap written-by-one
  config set masters -- --event-ttl 24h; config unset worker/gray max-pods; eventually 30 pods_max gray 60
}

for part in ${PARTS-found_fleet try_config try_going_back try_offsite try_copy try_wrong_joins try_refusals
  try_removals try_replacements try_shrinking}; do $part; done
[ "$script" != fleet ] || step "everything passed"
