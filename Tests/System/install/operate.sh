# What an operator does with three bare machines: the second half of run.sh.
step "three machines with nothing but Debian"
boot one 10.99.0.1; boot two 10.99.0.2; boot three 10.99.0.3
step "the package, with what it needs"
everywhere apt-get install -y /opt/tern.deb

step "a cluster: three masters, each with a worker"
on one tern init >"$work/commands" || fail "tern init: $(cat "$work/commands")"
master=$(grep 'tern join.*--identity-key' "$work/commands")
worker=$(grep 'tern join' "$work/commands" | grep -v -e --identity-key)
for name in two three; do on $name $master; done
for name in one two three; do on $name $worker; done
eventually 60 kubectl wait node one two three --for=condition=Ready --timeout=1s

step "a Deployment of an image that no registry has"
sh Tests/System/install/image.sh "$work/hello.tar"
for name in one two three; do cp "$work/hello.tar" "$work/$name/opt/"; done
everywhere tern image load /opt/hello.tar
kubectl create deployment hello --image=example.com/hello:1 --replicas=3 >/dev/null
kubectl expose deployment hello --port=80 --target-port=8080 >/dev/null
kubectl rollout status deployment/hello --timeout=120s
service=$(kubectl get service hello -o 'jsonpath={.spec.clusterIP}')
ask() { # NAME: what the Service answers to a program on this machine
  on "$1" timeout 5 bash -c "exec 3<>/dev/tcp/$service/80; printf 'GET / HTTP/1.0\r\n\r\n' >&3; cat <&3" | grep '^hello-'
}
for name in one two three; do eventually 20 ask $name; done
everywhere tern doctor

step "a master is stopped: the commands on its machine ask the others"
on three systemctl stop tern-master
eventually 20 on three sh -c 'tern status && tern history && tern doctor | grep "^trouble master three:.*master-down"'
on three systemctl start tern-master
eventually 60 on three tern doctor

step "a machine loses its power: the cluster takes writes, its Service answers"
power_off one
server=two
eventually 20 kubectl create configmap written-without-one --request-timeout=5s
for name in two three; do eventually 30 ask $name; done
on two tern status
on two tern doctor >"$work/last.out" && fail "tern doctor does not miss the machine"
grep -q '^trouble master one:' "$work/last.out" || fail "tern doctor does not name the machine: $(cat "$work/last.out")"

step "the machine is back"
boot one 10.99.0.1
eventually 60 kubectl wait node one --for=condition=Ready --timeout=1s
eventually 60 on two tern doctor
ask one >/dev/null

step "a machine is switched off in order: it tells load balancers, and its pods get the time to end"
on two sh -c 'echo "TERN_WORKER_OPTIONS=\"--shutdown-grace-period 30s --shutdown-grace-period-critical-pods 5s\"" >>/etc/tern/worker.env
  systemctl restart tern-worker'
kubectl apply -f - >/dev/null <<'POD'
apiVersion: v1
kind: Pod
metadata: {name: slow}
spec:
  nodeName: two
  terminationGracePeriodSeconds: 20
  containers:
  - name: main
    image: example.com/hello:1
    command: [/bin/busybox, sh, -c, "trap '/bin/busybox sleep 5; echo yes >/state/ended; exit' TERM; while :; do /bin/busybox sleep 1; done"]
    volumeMounts: [{name: state, mountPath: /state}]
  volumes: [{name: state, hostPath: {path: /var/lib/slow, type: DirectoryOrCreate}}]
POD
eventually 60 kubectl wait pod/slow --for=condition=Ready --timeout=1s
eventually 20 on two sh -c 'systemd-inhibit --list --no-pager | grep -q kubelet'
server=one
proxy_answers() { # PATH STATUS: what a load balancer hears from machine two
  on one timeout 2 bash -c "exec 3<>/dev/tcp/10.99.0.2/10256; printf 'GET $1 HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3" \
    | grep "^HTTP/1.. $2 "
}
eventually 20 proxy_answers /healthz 200
on two systemctl poweroff
eventually 20 proxy_answers /healthz 503
eventually 0 proxy_answers /livez 200
eventually 150 test ! -d "/proc/$(cat "$work/two.pid")"
grep -q yes "$work/two/var/lib/slow/ended" || fail "the pod did not end in order"
power_off two                                            # what is left of it outside the machine
boot two 10.99.0.2
eventually 60 kubectl wait node two --for=condition=Ready --timeout=1s
eventually 60 on two tern doctor
eventually 20 proxy_answers /healthz 200

step "the package is removed from a machine: nothing of it runs there"
leftover() { # what still runs on machine three
  on three sh -c 'ps -eo args | grep -e containerd-shim -e "^/pause" -e "/run/tern" -e "^containerd -c" -e "^sleep" | grep -v grep
    ls -d /sys/class/net/tern.1 /sys/class/net/veth* /run/tern 2>/dev/null
    grep -e /run/tern -e /var/lib/kubelet/pods /proc/mounts
    nft list tables | grep tern-'
}
on three apt-get remove -y tern >/dev/null
found=$(leftover) && fail "this is left: $found"
on three test -e /etc/tern/master.env
eventually 20 kubectl create configmap written-without-three --request-timeout=5s
step "installed again, it goes on with its data"
on three apt-get install -y /opt/tern.deb >"$work/three.out"
on three $(tr -d '\r' <"$work/three.out" | grep -o 'systemctl enable --now.*')
eventually 60 on three tern doctor
on three apt-get purge -y tern >/dev/null
found=$(leftover) && fail "this is left after a purge: $found"
on three test -d /var/lib/tern/store || fail "the purge removed the data"
on three test ! -e /etc/tern || fail "the purge left /etc/tern"
step "everything passed"
