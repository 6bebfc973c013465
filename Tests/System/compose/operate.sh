# What somebody does with the cluster of docker-compose.yml: the second half of run.sh.
compose() { (cd "$work/tern" && docker compose "$@"); }
kubectl() { nsenter --net="/run/netns/$tag" kubectl --kubeconfig "$work/kubeconfig" "$@"; }
start() { compose up -d --build >"$work/up.log" 2>&1 || fail "docker compose up failed: $(tail -n 20 "$work/up.log")"; }
administrator() { # the command of docs/start/dev-cluster.md; it fails until a master has made the identity
  compose exec -T m1 tern kubeconfig --pki-dir /identity --server https://127.0.0.1:6443 >"$work/kubeconfig"
}
ready() { kubectl wait node w1 w2 --for=condition=Ready --timeout=1s; }

step "docker compose up"
start
! grep -i 'obsolete\|deprecated' "$work/up.log" || fail "docker-compose.yml has an old format"
eventually 180 administrator
step "two workers join with the token"
eventually 300 ready
for worker in w1 w2; do
  compose exec -T $worker ls /identity >/dev/null 2>&1 && fail "$worker sees the authorities' keys"
done

step "a Deployment on both workers, found by its name"
sh Tests/System/install/image.sh "$work/hello.tar"
for worker in w1 w2; do
  compose cp "$work/hello.tar" "$worker:/hello.tar" >/dev/null 2>&1
  compose exec -T $worker tern image load /hello.tar
done
kubectl apply -f - >/dev/null <<'OBJECTS'
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: hello}
spec:
  selector: {matchLabels: {app: hello}}
  template:
    metadata: {labels: {app: hello}}
    spec:
      containers: [{name: hello, image: "example.com/hello:1"}]
---
apiVersion: v1
kind: Service
metadata: {name: hello}
spec:
  selector: {app: hello}
  ports: [{port: 80, targetPort: 8080}]
OBJECTS
kubectl rollout status daemonset/hello --timeout=300s
ask() { # through the Service, from the pod of the first worker, until pods of both have answered
  pod=$(kubectl get pod -l app=hello --field-selector spec.nodeName=w1 -o name)
  answers=$(kubectl exec "$pod" -- /bin/busybox sh -c \
    'for n in 1 2 3 4 5 6 7 8; do /bin/busybox wget -q -O - http://hello.default.svc.cluster.local; done') || return 1
  [ "$(echo "$answers" | grep '^hello-' | sort -u | wc -l)" = 2 ]
}
eventually 120 ask

step "a master is killed: the cluster takes writes"
compose kill m2 >/dev/null 2>&1
eventually 60 kubectl create configmap written-without-m2 --request-timeout=5s

step "docker compose down, then up: the cluster goes on with its data"
compose down >"$work/down.log" 2>&1 || fail "docker compose down failed: $(cat "$work/down.log")"
start
eventually 180 administrator
eventually 300 ready
kubectl get configmap written-without-m2 >/dev/null
eventually 180 ask
step "everything passed"
