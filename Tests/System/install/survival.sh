# `make test-install WHAT=survival`: the shared address, a drill, an upgrade, and offsite backups with an S3 server.
# NEWER=FILE names a package of a later commit; without it, the upgrade has nothing to restart.
# shellcheck shell=sh disable=SC2154 # run.sh sources this after machines.sh
. Tests/System/install/cluster.sh
minio=$PWD/.build/tools/conda-minio
[ -x "$minio/bin/minio" ] || micromamba create -y -q -p "$minio" --override-channels -c conda-forge minio-server

step "three masters with one address"
boot_all
refused 'control-plane-endpoint' on one tern init --api-address 10.98.0.1
refused 'answers for 10.99.0.2 already' on one tern init --api-address 10.99.0.2
found
add_workers ""
everywhere grep "https://$api:6443" /etc/tern/kubeconfig
on one sed -i "s|//$api:|//10.99.0.2:|" /etc/tern/kubeconfig
on one tern init >/dev/null
on one grep -q //10.99.0.2: /etc/tern/kubeconfig || fail "a repeated init replaced the operator's server"
on one sed -i "s|//10.99.0.2:|//$api:|" /etc/tern/kubeconfig
everywhere tern doctor
kubectl create deployment hello --image=example.com/hello:1 --replicas=3

step "the address leaves a master that stops or hangs, and does not go back"
for pair in 'stop,start' 'kill --signal=STOP,kill --signal=CONT'; do
  before=$(holder)
  on "$before" sh -c "systemctl ${pair%,*} tern-master"
  eventually 20 kubectl get nodes --request-timeout=1s
  on "$before" sh -c "systemctl ${pair#*,} tern-master"
  eventually 30 on one tern doctor
  [ "$(holder)" != "$before" ] || fail "the address is at $before again"
done

step "each master says whether it could take the address"
has_trial() { # NAME TEXT
  outside kubectl --kubeconfig "$work/$1/etc/tern/super-admin.conf" get --raw /tern/status | grep -F "$2"
}
on two systemctl mask --quiet --now tern-address.path tern-address.service
eventually 30 has_trial two 'the service tern-address does not run'
on two sh -c 'systemctl unmask --quiet tern-address.path tern-address.service; systemctl start tern-address.path'
eventually 30 has_trial two "\"target\":\"$api\",\"passed\":true"

step "the address follows a new MAC address, a failed change is undone, and other masters follow a change"
on "$(holder)" ip link set eth0 address 02:54:00:00:01:01
outside ip neighbour flush all
everywhere ip neighbour flush all
eventually 20 kubectl get nodes --request-timeout=1s
refused 'was undone' on one tern init --api-address 10.99.0.255
eventually 20 kubectl get nodes --request-timeout=1s
for shared_address in 10.99.0.101 $api; do
  on one tern init --api-address "$shared_address" >/dev/null
  on two tern init >/dev/null
  on two grep -q "//$shared_address:" /etc/tern/kubeconfig || fail "init on another master keeps the former address"
done

step "a network without broadcasts is noticed"
outside nft 'add table bridge cloud; add chain bridge cloud pass { type filter hook forward priority 0; ether type 0x88b5 drop; }'
eventually 20 refused 'control-plane-endpoint' on one tern doctor
outside nft delete table bridge cloud
eventually 20 on one tern doctor

step "a drill"
is_clean() { kubectl get jobs,pods,services,configmaps -n kube-system >"$work/objects" && ! grep tern-drill "$work/objects"; }
on one tern drill --yes --worker three --report /opt/drill.html
grep -q 'The drill passed: 9 of 9 steps' "$work/one/opt/drill.html" || fail "the report lacks the verdict"
is_clean

step "a drill fails if the address cannot move"
others=$(printf '%s\n' one two three | grep -vx "$(holder)")
for name in $others; do on "$name" systemctl mask --quiet --now tern-address.path tern-address.service; done
refused 'no other master took the virtual IP' on one tern drill --yes --pause-max 30s
for name in $others; do
  on "$name" sh -c 'systemctl unmask --quiet tern-address.path tern-address.service; systemctl start tern-address.path'
done
eventually 60 on one tern doctor

step "a drill that is killed while the leader is frozen leaves nothing but its turn"
on one systemd-run --quiet --unit=drill tern drill --yes
is_frozen() { for each in one two three; do on $each ps -C tern -o state=; done | grep T; }
eventually 90 is_frozen
on one systemctl kill --signal=KILL drill
eventually 30 refused "holds the maintenance lock: tern drill on one" on two tern drill --yes
eventually 150 is_clean
eventually 60 refused '-> tern turn release' on one tern doctor
on one tern turn release --yes
on two sh -c 'echo TERN_MASTER_OPTIONS=--no-drills >>/etc/tern/master.env; systemctl restart tern-master'
eventually 30 refused 'two runs with --no-drills' on one tern drill --yes
on two sh -c 'sed -i /=--no-drills/d /etc/tern/master.env; systemctl restart tern-master'
eventually 30 on one tern doctor

step "an upgrade"
if [ -n "${NEWER:-}" ]; then
  for name in one two three; do cp "$NEWER" "$work/$name/opt/newer.deb"; done
  on one apt-get install -y /opt/newer.deb >/dev/null
  refused 'tern backup' on one tern upgrade apply
  refused 'tern upgrade apply' on two tern drill --yes
  on one tern backup /var/backups/tern
  refused 'on every machine first' on one tern upgrade apply
  everywhere apt-get install -y /opt/newer.deb
  on one timeout 3 tern upgrade apply || echo "interrupted"
fi
on one tern upgrade apply

step "a failed daily backup is a finding, until one succeeds"
has_failed_backup() { kubectl get --raw /tern/health 2>&1 | grep -q daily-backup-failed; }
has_no_failed_backup() { ! has_failed_backup; }
on two sh -ec 'mkdir -p /var/backups/tern; mount -t tmpfs -o size=4k full /var/backups/tern'
refused 'tern-backup' on two systemctl start tern-backup
eventually 90 has_failed_backup
# systemd forgets the failure, as in a reboot.
on two systemctl reset-failed tern-backup
sleep 40
eventually 10 has_failed_backup
on two sh -ec 'umount /var/backups/tern; systemctl start tern-backup'
eventually 90 has_no_failed_backup

step "backups go to an S3 server"
secret=$(od -An -N12 -tx1 /dev/urandom | tr -d ' ')
rm -rf "$work/s3"
helper minio env MINIO_ROOT_USER=tern "MINIO_ROOT_PASSWORD=$secret" MINIO_UPDATE=off "HOME=$work" \
  "$minio/bin/minio" server --address "$client:9000" "$work/s3"
eventually 30 outside curl -fs --noproxy '*' "http://$client:9000/minio/health/cluster"
on one sh -ec "cd /opt; age-keygen -o backup.key
  rclone config create far s3 provider=Minio endpoint=http://$client:9000 access_key_id=tern secret_access_key=$secret \
    --config rclone.conf >/dev/null
  tern offsite enable far:backups/shop --rclone-config rclone.conf --recipient \$(age-keygen -y backup.key) \
    --schedule '@every 10s' --keep 1"
kubectl create secret generic late --from-literal=written=after-the-first-backup
first=$(ls -d "$work"/s3/backups/shop/*.age)
eventually 60 test ! -e "$first"
on two tern doctor | grep 'offsite backup'

step "all three machines are lost; new ones get the cluster back"
cp "$work/one/opt/backup.key" "$work/one/opt/rclone.conf" "$work/"
for name in one two three; do power_off $name; rm -rf "${work:?}/$name"; done
boot_all
mv "$work/backup.key" "$work/rclone.conf" "$work/one/opt/"
on one tern restore far:backups/shop --rclone-config /opt/rclone.conf --identity-file /opt/backup.key \
  --name one --advertise-address 10.99.0.1 --yes
found
add_workers ""
kubectl get secret late
eventually 120 kubectl exec deployment/hello -- /bin/busybox true
refused 'tern offsite resume' on one tern doctor
on one tern offsite resume
eventually 120 on one tern doctor

step "backups and the shared address are switched off"
on one tern offsite disable --yes
refused 'not set up' on one tern offsite run
on one tern init --api-address '' >/dev/null
on one grep -q //10.99.0.1: /etc/tern/kubeconfig
is_released() { for each in one two three; do on $each ip -o address; done >"$work/addresses" && ! grep " $api/" "$work/addresses"; }
eventually 30 is_released
step "everything passed"
