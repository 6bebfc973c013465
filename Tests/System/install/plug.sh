# `make test-install WHAT=plug`: pulls the plug of one of three machines PLUGS times, and measures until clients have
# answers again. That machine leads, holds both addresses, and runs the only pod of a Deployment and of a StatefulSet.
# A further Service has a pod on each machine, and is asked through one that survives.
# shellcheck shell=sh disable=SC2154 # run.sh sources this after machines.sh
. Tests/System/install/cluster.sh
shared=$work/shared
rm -rf "$shared" "$work/plug.tsv"; install -d -o 999 "$shared"

step "three machines whose masters sync in 10 ms"
clang -shared -fPIC -o "$shared/slow-sync.so" Tests/System/install/slow-sync.c
boot_all
everywhere sh -c 'mkdir /etc/systemd/system/tern-master.service.d; cd /etc/systemd/system/tern-master.service.d
  printf "[Service]\nEnvironment=LD_PRELOAD=/shared/slow-sync.so\n" >slow.conf; systemctl daemon-reload'
found
add_workers '--fencing-watchdog none'
postgres_image "$shared/postgres.tar"
everywhere tern image load /shared/postgres.tar
deploy_database 'hostPath: {path: /shared}'
for app in single spread; do
  kubectl create deployment $app --image=example.com/hello:1
  kubectl patch deployment $app -p '{"spec": {"template": {"spec": {"terminationGracePeriodSeconds": 1}}}}'
  kubectl expose deployment $app --port=8080 --type=LoadBalancer
  kubectl wait service/$app --for='jsonpath={.status.loadBalancer.ingress}'
done
kubectl apply -f - <<'END'
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: everywhere}
spec:
  selector: {matchLabels: {app: everywhere}}
  template:
    metadata: {labels: {app: everywhere}}
    spec: {terminationGracePeriodSeconds: 1, containers: [{name: hello, image: "example.com/hello:1"}]}
END
kubectl create service nodeport everywhere --tcp=8080 --node-port=30088
balancer() { kubectl get service "$1" -o 'jsonpath={.status.loadBalancer.ingress[0].ip}'; }
single=$(balancer single) spread=$(balancer spread)

announcer() { # the machine that answers for an address
  outside curl -fs --noproxy '*' -m 1 "http://$1:8080" >/dev/null || return
  link=$(ip -n "$tag" neigh show "$1" | cut -d' ' -f5)
  for each in one two three; do if ip -n "$tag-$each" link show eth0 | grep -q "$link"; then echo $each; fi; done
}
gather() { # NODES POD...: replaces the pods while these nodes take none
  nodes=$1; shift
  for each in $nodes; do kubectl cordon "$each"; done
  kubectl delete pod "$@"
  eventually 60 sh -c "sleep 1; ip netns exec $tag kubectl --kubeconfig $work/one/etc/tern/kubeconfig wait pod --all --for=condition=Ready"
  kubectl uncordon one two three
}
has_address() { [ "$(holder)" = "$victim" ]; }
has_witnesses() { [ "$(kubectl get leases -n kube-node-lease -o yaml | grep -c 'tern.local/witnesses: .*,')" = 3 ]; }

for round in $(seq "${PLUGS:-20}"); do
  eventually 60 announcer "$spread"
  victim=$(announcer "$spread")
  others=$(printf '%s\n' one two three | grep -vx "$victim")
  { gather "$others" -l 'app in (single, db)'; gather "$victim" -l app=spread; } >/dev/null
  for each in $others; do on "$each" systemctl stop tern-address.path tern-address; done
  eventually 20 has_address
  for each in $others; do on "$each" systemctl start tern-address.path; done
  kubectl create --raw "/tern/transfer?to=$victim" -f /dev/null >/dev/null
  eventually 30 has_witnesses
  sleep 2
  [ "$(announcer "$spread")" = "$victim" ] || fail "$victim does not answer for the load balancer"
  survivor=$(kubectl get node "$(echo "$others" | head -n 1)" -o 'jsonpath={.status.addresses[0].address}')
  times=$(outside env "KUBECONFIG=$work/one/etc/tern/kubeconfig" python3 Tests/System/install/plug.py \
    "ip link set dev $victim nomaster; kill -KILL $(first_process "$victim")" "$survivor:30088" \
    "kubectl annotate --overwrite service/db round=$round" "curl -fs --noproxy '*' $spread:8080" \
    "curl -fs --noproxy '*' $single:8080" "$top/bin/psql -h $database -U postgres -c 'insert into rows default values'")
  step "$victim: $times"
  echo "$times" >>"$work/plug.tsv"
  power_off "$victim"
  boot "$victim" "$(awk -v "name=$victim" '$2 == name { print $1 }' "$work/$victim/etc/hosts")"
  eventually 90 on one tern doctor
done
(cd "$shared" && sh -c "$beats") | one_writer
column=0
for client_name in kubectl LoadBalancer Deployment StatefulSet Service; do
  column=$((column + 1))
  cut -f$column "$work/plug.tsv" | sort -n | awk -v name=$client_name '{ all[NR] = $1 }
    END { print name ": median " (all[int((NR + 1) / 2)] + all[int(NR / 2) + 1]) / 2 " s, worst " all[NR] " s" }'
done
