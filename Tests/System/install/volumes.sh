# `make test-install WHAT=volumes`: PostgreSQL, SQLite and a tree of files are backed up, restored and moved while they
# write. ROUNDS is the number of backups whose databases are checked, and PHASES chooses among the functions below.
# shellcheck shell=sh disable=SC2154,SC2016,SC2034,SC2317 # run.sh sources this after machines.sh
sh scripts/packages.sh volumes
. Tests/System/install/cluster.sh
. Tests/System/install/volume-apps.sh
. Tests/System/install/volume-costs.sh
far=$work/far volumes=/var/lib/kubelet/tern-volumes
databases='pg-ext4 pg-xfs lite-ext4 lite-xfs'
master=one

destroy() {
  for name in one two three red green blue; do
    power_off "$name"
    ! mountpoint -q "$work/$name$volumes" || umount -l "$work/$name$volumes"
    rm -rf "${work:?}/$name" "$work/$name.disk"
  done
}
trap 'destroy; clean; ! mountpoint -q "$far" || umount -l "$far"' EXIT

machine() { # NAME LAST-BYTE [MKFS [SIZE]]: the volumes have a disk of their own
  cp -a --reflink=auto "$base" "$work/$1"; echo "$1" >"$work/$1/etc/hostname"; mkdir -p "$work/$1$volumes"
  truncate -s "${4:-6G}" "$work/$1.disk"; "${3:-mkfs.ext4}" -q "$work/$1.disk"; mount -o loop "$work/$1.disk" "$work/$1$volumes"
  boot "$1" "10.99.0.$2"
  on "$1" apt-get install -y /opt/tern.deb age rclone restic >"$work/$1.out" 2>&1 || fail "apt-get on $1"
}

form() { # FIRST OTHER...: each machine becomes a master and a worker
  untainted='--register-with-taints none'
  on "$1" tern init --worker --worker-options "$untainted" >"$work/commands"
  for name in "$2" "$3"; do
    on "$name" sh -c "$(grep 'tern join.*--identity-key' "$work/commands") --worker --worker-options '$untainted'" >/dev/null
  done
  for name; do cp "$work/apps.tar" "$work/$name/opt/"; eventually 60 on "$name" tern image load /opt/apps.tar; done
}

make_remote() { # SIZE
  rm -f "$work/backup.key"; mkdir -p "$far"; mount -t tmpfs -o "size=$1" far "$far"; serve
  age-keygen -o "$work/backup.key" 2>/dev/null; recipient=$(age-keygen -y "$work/backup.key")
  printf '[far]\ntype = webdav\nurl = http://%s:9000\n' "$client" | tee "$work/rclone.conf" >"$work/one/opt/rclone.conf"
}

tern() { on "$master" tern "$@"; }
serve() { helper far rclone serve webdav --dir-cache-time 0 --addr "$client:9000" "$far"; eventually 30 outside rclone lsf --webdav-url "http://$client:9000" :webdav:; }
set_up() { tern offsite enable far:shop --rclone-config /opt/rclone.conf --recipient "$recipient" --keep 3 "$@"; }
note_writes() { for app; do eventually 60 acknowledged "$app"; cp "$work/last.out" "$work/$app.count"; done; }
noted() { cat "$work/$1.count"; }
has_finding() { tern doctor | grep -F "[$1]"; }
lacks_finding() { ! has_finding "$1"; }
copy_count() { tern volume copies "default/$1" | grep -c pvc-; }
volume_of() { kubectl get pvc "$1" -o 'jsonpath={.spec.volumeName}'; }
leave_out() { kubectl annotate pvc --overwrite "$@" tern.local/backup=false >/dev/null; }
take_in() { kubectl annotate pvc "$@" tern.local/backup- >/dev/null; }
goes_on() { [ "$(acknowledged "$1")" -gt $(($(noted "$1") + 2)) ]; }
is_on() { [ "$(node_of "$1")" = "$2" ]; }
is_down() { kubectl get node "$@" | awk 'NR > 1 && $2 !~ /NotReady/ { up = 1 } END { exit up || NR < 2 }'; }
is_held() { kubectl get pv -o yaml | grep -q tern.local/held; }
is_free() { kubectl get pv -o yaml >"$work/volumes" && ! grep tern.local/held "$work/volumes"; }
has_switched() { kubectl get pv "$(volume_of pg-xfs-wal)" -o yaml | grep -q "tern.local/node: $goal"; }
restarts() { kubectl get pod "$(pod "$1")" -o 'jsonpath={.status.containerStatuses[0].restartCount}'; }
is_tidy() { [ -z "$(find "$work"/*"$volumes/transfers" -mindepth 1 2>/dev/null)" ]; }

setup() {
  step "three machines with volumes on ext4 and XFS"
  applications_image "$work/apps.tar"
  machine one 1 mkfs.ext4; machine two 2 mkfs.xfs; machine three 3
  form one two three
}

applications() {
  { postgres pg-ext4 one; postgres pg-xfs two; sqlite lite-ext4 one; sqlite lite-xfs two; tree tree three; } >/dev/null
  for app in $databases tree; do eventually 300 acknowledged "$app"; done
}

first_backup() {
  step "volumes without a copy are a finding, until the operator lets the backup have them"
  make_remote 2G
  set_up --no-volumes >/dev/null
  set_up | grep -q 'add --volumes' || fail "a repeated enable has changed the choice"
  eventually 60 has_finding no-volume-backups
  tern doctor --what-if | grep -q 'tree-data.*all its data is lost' || fail "--what-if lacks the cost"
  set_up --volumes
  age -d -i "$work/backup.key" "$far"/shop/volumes-*/password.age >"$work/password"
  eventually 60 lacks_finding no-volume-backups
  tern volume list
  tern doctor --what-if | grep -q 'tree-data.*the last 0.1 hours' || fail "--what-if lacks the age of the copy"
  is_tidy || fail "a worker has kept its copy"
}

rounds() {
  leave_out tree-data; before=$(copy_count tree-data)
  for round in $(seq "${ROUNDS:-50}"); do
    # shellcheck disable=SC2086 # a list
    note_writes $databases
    tern offsite run >"$work/run.out"
    checkers=
    for app in $databases; do check_copy "$app" "$(noted "$app")" & checkers="$checkers $!"; done
    for checker in $checkers; do wait "$checker"; done
    step "backup $round is whole; pauses in ms:$(awk '/-data,/ { printf " %s %s", $2, $8 }' "$work/run.out")"
  done
  [ "$(copy_count tree-data)" = "$before" ] || fail "a claim that is left out has other copies now"
  [ "$(copy_count pg-xfs-wal)" -le 3 ] || fail "more copies stay than --keep says"
  take_in tree-data
}

faults() { pause_faults; remote_faults; }

pause_faults() {
  step "a disk that hangs during a pause does not lengthen it, and no probe fails"
  leave_out --all; take_in tree-data; before=$(restarts tree)
  uid=$(kubectl get pod "$(pod tree)" -o 'jsonpath={.metadata.uid}' | cut -c1-8)
  is_paused="grep -qsxE 'FROZEN|1' \$files"
  find_files="files=\$(find /sys/fs/cgroup -path '*pod$uid*' -name freezer.state -o -path '*pod$uid*' -name cgroup.freeze)"
  tern offsite run >"$work/run.out" 2>&1 & runner=$!
  on three timeout 300 sh -c "$find_files; trap 'fsfreeze -u $volumes' EXIT; trap exit TERM
    until $is_paused; do sleep 0.05; done; fsfreeze -f $volumes & sleep 2; $is_paused; was=\$?; wait
    while $is_paused; do sleep 0.5; done; exit \$was" || fail "the pause was missed, or has not ended"
  wait "$runner" || fail "the backup has not tried again: $(cat "$work/run.out")"
  [ "$(restarts tree)" = "$before" ] || fail "a probe has failed during the pause"

  step "a worker that hangs or dies during a pause leaves no pod paused, and no copy"
  before=$(copy_count tree-data)
  on three timeout 300 sh -c "$find_files; worker=\$(systemctl show -P MainPID tern-worker)
    until $is_paused; do sleep 0.05; done; kill -STOP \$worker; $is_paused" & stopper=$!
  tern offsite run >"$work/run.out" 2>&1 & runner=$!
  wait "$stopper" || fail "the worker was not stopped during a pause"
  eventually 10 on three sh -c "$find_files; ! $is_paused"
  on three systemctl kill --kill-who=main --signal=KILL tern-worker
  ! wait "$runner" || fail "the backup has not failed"
  eventually 60 has_finding no-volume-backups
  eventually 120 is_tidy
  [ "$(copy_count tree-data)" = "$before" ] || fail "the failed backup has changed the copies"

  step "a worker that dies during an upload holds back no other volume"
  take_in lite-ext4-data
  tern offsite run >"$work/run.out" 2>&1 & runner=$!
  on one timeout 300 sh -c 'until pgrep -f "^/usr/bin/restic backup.*tree-data"; do sleep 0.1; done' >/dev/null
  for _ in $(seq 300); do [ -z "$(ls "$far"/shop/volumes-*/locks)" ] || break; sleep 0.1; done
  on three systemctl kill --kill-who=main --signal=KILL tern-worker
  ! wait "$runner" || fail "the backup has not failed"
  grep -q '^copied default/lite-ext4-data' "$work/run.out" || fail "no volume was copied: $(cat "$work/run.out")"
  [ "$(copy_count tree-data)" = "$before" ] || fail "the failed backup has changed the copies"
}

remote_faults() {
  step "a disk without room, a missing program, and a remote that is damaged, full or absent fail the backup"
  leave_out --all; take_in lite-ext4-data; tern offsite run >/dev/null; before=$(copy_count lite-ext4-data)
  fallocate -l $(($(df --output=avail "$work/one$volumes" | tail -n 1) - 600000))K "$work/one$volumes/ballast"
  refused 'no room for a copy' tern offsite run
  rm "$work/one$volumes/ballast"
  on one mv /usr/bin/restic /opt/; refused 'apt-get install restic' tern offsite run; on one mv /opt/restic /usr/bin/
  repository=$(echo "$far"/shop/volumes-*)
  find "$repository/data" -type f | sort >"$work/packs"
  (until pack=$(find "$repository/data" -type f -size +20k -mmin +0.003 | sort | comm -13 "$work/packs" - | grep -m1 .); do sleep 0.05; done
    printf damage | dd "of=$pack" bs=1 seek=99 conv=notrunc status=none) & damager=$!
  refused 'came back .* with other data' tern offsite run
  wait "$damager"
  inside lite-ext4 'head -c 150000000 /dev/urandom >/data/noise'
  mount -o "remount,size=$(($(df --output=used "$far" | tail -n 1) + 3000))k" "$far"
  refused 'refuses an upload' tern offsite run
  mount -o remount,size=2G "$far"
  kill "$(cat "$work/far.helper")"; refused 'refuses the connection' tern offsite run; serve
  [ "$(copy_count lite-ext4-data)" = "$before" ] || fail "a failed backup has changed the copies"

  step "a backup on one processor outlasts a remote that stalls for longer than a worker waits for a request"
  note_writes lite-ext4; find "$repository/data" -type f | sort >"$work/packs"
  on one taskset -c 0 tern offsite run >"$work/run.out" 2>&1 & runner=$!
  until find "$repository/data" -type f | sort | comm -13 "$work/packs" - | grep -q .; do kill -0 "$runner"; sleep 0.05; done
  kill -STOP "$(cat "$work/far.helper")"; sleep 70; kill -CONT "$(cat "$work/far.helper")"
  wait "$runner" || fail "the backup has failed: $(cat "$work/run.out")"
  check_copy lite-ext4 "$(noted lite-ext4)"
  inside lite-ext4 'rm /data/noise'; take_in --all
  eventually 60 lacks_finding backup-failed
}

restores() {
  step "both claims of a database go back to an earlier time, and what they replace stays"
  leave_out tree-data
  note_writes pg-ext4; tern offsite run >/dev/null; early=$(noted pg-ext4) then=$(date +%s)
  sleep 2; note_writes pg-ext4; tern offsite run >/dev/null
  refused 'no such copy' tern volume restore default/pg-ext4-data --ago 3d --yes
  refused 'not confirmed' tern volume restore default/pg-ext4-data </dev/null
  tern volume restore default/pg-ext4-data --at "$then" --yes
  check_running pg-ext4 "$early"
  [ "$(first_write pg-ext4)" -le "$(noted pg-ext4)" ] || fail "the later copy was restored"
  ls -d "$work/one$volumes/deleted/$(volume_of pg-ext4-wal)"-replaced-*/log >/dev/null
  tern volume erase default/pg-ext4-wal --yes | grep -q replaced || fail "the replaced data is not erased"

  step "a copy gets a new name on another node, and a deleted claim comes back"
  tern volume restore default/lite-xfs-data --as spare --to three --yes
  sqlite3 "$work/three$volumes/$(volume_of spare)/db" "$balance" | grep -q . || fail "the new claim lacks the data"
  kubectl delete pvc spare
  note_writes lite-xfs; tern offsite run >/dev/null
  kubectl delete deployment/lite-xfs pvc/lite-xfs-data
  sqlite lite-xfs two >/dev/null; eventually 120 acknowledged lite-xfs
  leave_out --all; take_in lite-xfs-data; then=$(date +%s)
  for _ in 1 2 3; do tern offsite run >/dev/null; done
  tern volume restore default/lite-xfs-data --at "$then" --yes
  check_running lite-xfs "$(noted lite-xfs)"
  take_in --all
}

moves() {
  step "tern remove offers a move, which loses no write"
  refused 'tern volume move default/tree-data' on three tern remove three --yes
  for pair in pg-xfs:three tree:one 'lite-ext4:two:--stop-first'; do
    app=${pair%%:*}; goal=$(echo "$pair" | cut -d: -f2)
    kubectl logs -f "$(pod "$app")" >"$work/writes" & follower=$!
    # shellcheck disable=SC2046 # an option or none
    tern volume move "default/$app-data" --to "$goal" --yes $(echo "$pair" | cut -d: -f3)
    wait "$follower" || true
    eventually 120 is_on "$app" "$goal"
    check_running "$app" "$(grep -x '[0-9]*' "$work/writes" | tail -n 1)"
  done

  step "a move that is killed leaves the database running on one node"
  for moment in true is_held has_switched; do
    goal=$(printf 'two\nthree\n' | grep -vx "$(node_of pg-xfs)"); note_writes pg-xfs; early=$(noted pg-xfs)
    on one systemd-run --quiet --collect --unit=move tern volume move default/pg-xfs-data --to "$goal" --yes
    sleep 1; until $moment || ! on one systemctl is-active --quiet move; do :; done
    on one systemctl kill --signal=KILL move || true
    eventually 120 is_free
    note_writes pg-xfs; eventually 120 goes_on pg-xfs
    tern volume move default/pg-xfs-data --to "$goal" --yes
    eventually 120 is_on pg-xfs "$goal"; check_running pg-xfs "$early"
  done
  eventually 120 is_tidy
}

old_modes() {
  step "a volume of an earlier release keeps the modes of its files when it is moved and restored"
  application Deployment old one 'umask 77; [ -e /data/key ] || : >/data/key; sleep 100000' data >/dev/null
  eventually 120 inside old '[ -e /data/key ]'
  sed -i 's/^{/{"settledGroup":999,/' "$work/one$volumes/claims/$(volume_of old-data).json"
  kubectl patch deployment old -p '{"spec": {"template": {"spec": {"securityContext": {"fsGroup": 999}}}}}'
  kubectl rollout status deployment/old --timeout=2m
  is_private() { eventually 120 inside old 'stat -c %a /data/key'; grep -qx 600 "$work/last.out" || fail "fsGroup has changed a mode $1"; }
  is_private "in place"
  tern volume move default/old-data --to three --yes; is_private "after the move"
  leave_out --all; take_in old-data; tern offsite run >/dev/null; take_in --all
  tern volume restore default/old-data --to one --yes; is_private "after the restore"
  kubectl delete deployment/old pvc/old-data
}

returns() {
  step "a machine is lost, and its volume is not used when it returns after the restore"
  is_on lite-xfs two || fail "lite-xfs is not on two"
  leave_out tree-data
  note_writes lite-xfs; tern offsite run >/dev/null
  inside lite-xfs ': >/data/later'; power_off two
  eventually 90 is_down two
  eventually 60 tern replace two --dry-run
  tern replace two --yes | grep -A9 'lite-xfs-data has a copy from' | grep -q 'volume restore --lost' || fail "no offer"
  tern volume restore --lost --yes
  check_running lite-xfs "$(noted lite-xfs)"
  boot two 10.99.0.2
  eventually 180 tern volume erase default/lite-xfs-data --dry-run
  old=$work/two$volumes/$(volume_of lite-xfs-data)
  [ -e "$old/later" ] || fail "the returned volume is gone"
  inside lite-xfs '[ ! -e /data/later ]'
  is_erased() { tern volume erase default/lite-xfs-data --yes && [ ! -e "$old" ]; }
  eventually 180 is_erased
  take_in tree-data
}

disaster() {
  step "all three machines are lost, and one command brings their volumes to three others"
  # shellcheck disable=SC2086 # a list
  note_writes $databases tree
  tern offsite run >/dev/null
  destroy
  machine red 11; machine green 12; machine blue 13
  cp "$work/backup.key" "$work/rclone.conf" "$work/red/opt/"; master=red server=red
  tern restore far:shop --rclone-config /opt/rclone.conf --identity-file /opt/backup.key --name red --original-is-gone --yes \
    | tee "$work/run.out"
  grep -q 'default/tree-data  *copied .* ago' "$work/run.out" || fail "tern restore lacks the age of a copy"
  form red green blue
  eventually 120 is_down one two three
  # The volumes of a node that has left must come back like those of the two that are only down.
  tern remove one --lost --accept-data-loss --yes 2>&1 | grep 'volume restore --lost' || fail "tern remove makes no offer"
  tern volume restore --lost --yes
  for app in $databases tree; do check_running "$app" "$(noted "$app")"; done
  tern offsite resume
  eventually 60 lacks_finding no-volume-backups; eventually 60 lacks_finding volume-lost
  tern volume list
}

for phase in ${PHASES:-setup applications first_backup rounds faults restores moves old_modes returns disaster}; do $phase; done
step "passed"
