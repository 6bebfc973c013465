# `make test-install WHAT=fencing`: PostgreSQL on NFS loses its worker in several ways, moves, and never has two writers.
# The two workers and the NFS server are emulated machines with Debian's kernel and a watchdog device.
# WATCHDOG=softdog FAULTS=paused-machine pauses a whole machine, which decision 0042 does not cover.
# shellcheck shell=sh disable=SC2154 # run.sh sources this after machines.sh
. Tests/System/install/cluster.sh
sh scripts/packages.sh vm
guest=$work/guest

make_disk() {
  if [ ! -d "$guest" ]; then
    rm -rf "$guest.part"; cp -a "$base" "$guest.part"
    # A small initrd boots sooner.
    mkdir -p "$guest.part/etc/initramfs-tools/conf.d"
    echo MODULES=list >"$guest.part/etc/initramfs-tools/conf.d/small"
    printf '%s\n' virtio_pci virtio_blk crc32c_generic ext4 >"$guest.part/etc/initramfs-tools/modules"
    DEBIAN_FRONTEND=noninteractive chroot "$guest.part" apt-get install -y --no-install-recommends linux-image-amd64 \
      nfs-kernel-server busybox containerd runc containernetworking-plugins conntrack
    mv "$guest.part" "$guest"
  fi
  cp "$package" "$guest/opt/tern.deb"
  chroot "$guest" sh -ec 'dpkg -i /opt/tern.deb; systemctl disable containerd nfs-server; install -d -o 999 -m 700 /export'
  # The test's way in, on a switch that nothing else reaches.
  cat >"$guest/etc/rc.local" <<SCRIPT
#!/bin/sh
modprobe -a virtio_net ${WATCHDOG:-i6300esb}
ip address add 10.99.0.\$(hostname | tr -d v)/24 dev eth0; ip link set eth0 up; ip route add default via $client
busybox nc -ll -p 23 -e /bin/sh &
SCRIPT
  chmod +x "$guest/etc/rc.local"; rm -f "$guest/etc/hostname"
  echo '/export 10.99.0.0/24(rw,sync,root_squash,no_subtree_check)' >"$guest/etc/exports"
  echo blacklist i6300esb >"$guest/etc/modprobe.d/watchdog.conf"
  cp "$work/postgres.tar" "$guest/opt/"
  for vm in v11 v12 v13; do rm -f "$work/$vm.img" "$work/$vm.log"; mkfs.ext4 -q -d "$guest" "$work/$vm.img" 8G; done
}

power_on() { # NAME
  helper "$1" qemu-system-x86_64 -accel tcg -m 1500 -nographic -device i6300esb -kernel "$guest/vmlinuz" \
    -initrd "$guest/initrd.img" -append "root=/dev/vda rw console=ttyS0 quiet mitigations=off net.ifnames=0 systemd.hostname=$1" \
    -drive "file=$work/$1.img,format=raw,if=virtio" \
    -nic "tap,ifname=$1,script=no,downscript=no,model=virtio-net-pci,mac=02:54:00:00:00:${1#v}"
}

inside() { # NAME COMMAND
  # shellcheck disable=SC2016
  outside timeout 300 bash -c 'exec 3<>"/dev/tcp/$0/23" && echo "($1) 2>&1 </dev/null; echo code \$?; exit" >&3 && cat <&3' \
    "10.99.0.${1#v}" "$2" >"$work/$1.out" || return
  sed '$d' "$work/$1.out"
  [ "$(tail -n 1 "$work/$1.out")" = "code 0" ]
}

home() { kubectl get pod db-0 -o 'jsonpath={.spec.nodeName}'; }
has_moved() { [ "$(home)" != "$victim" ] && sql 'select 1'; }
is_whole() {
  kubectl wait node v11 v12 --for=condition=Ready --timeout=1s && sql 'select 1' \
    && [ "$(kubectl get leases -n kube-node-lease -o yaml | grep -c 'tern.local/witnesses: v1')" = 2 ]
}
signal() { inside "$victim" "kill -$1 \$(systemctl show -p MainPID --value tern-worker) ${2:-}"; }
boots() { grep -ac SeaBIOS "$work/$victim.log"; }
has_booted_more_than() { [ "$(boots)" -gt "$1" ]; }

strike() { # FAULT
  case $1 in
    power) kill -KILL "$(cat "$work/$victim.helper")" ;;
    cable) ip -n "$tag" link set "$victim" nomaster ;;
    partition) outside nft "add table bridge cut; add chain bridge cut pass { type filter hook forward priority 0; \
      iifname $victim tcp dport 6443 drop; }" ;;
    paused-worker) signal STOP ;;
    paused-guard)
      before=$(boots)
      signal STOP "\$(head -n 1 /run/tern-fence/guard.pid)"
      eventually 60 has_booted_more_than "$before"
      # A machine that is back before the leader acts keeps its pod, so this one stays away after its reset.
      strike cable ;;
    paused-machine) kill -STOP "$(cat "$work/$victim.helper")" ;;
  esac
}

mend() { # FAULT
  case $1 in
    power) power_on "$victim" ;;
    cable | paused-guard) ip -n "$tag" link set "$victim" master switch ;;
    partition) outside nft delete table bridge cut ;;
    paused-worker) signal CONT ;;
    paused-machine) kill -CONT "$(cat "$work/$victim.helper")" ;;
  esac
}

step "three masters, two workers with a watchdog, and an NFS server"
postgres_image "$work/postgres.tar"
make_disk >"$work/guest.log"
for vm in v11 v12 v13; do
  ip -n "$tag" tuntap add dev $vm mode tap; ip -n "$tag" link set $vm master switch up
  power_on $vm
done
boot_all
found
eventually 300 inside v13 'systemctl start nfs-server'
enrol() { # NAME
  eventually 300 inside "$1" true
  inside "$1" "$join_worker -- --fencing-watchdog /dev/watchdog && tern image load /opt/postgres.tar && sync"
}
enrol v11 & first=$!
enrol v12; wait $first
deploy_database 'nfs: {server: 10.99.0.13, path: /export}, mountOptions: [vers=3, nolock, hard]'
rm -f "$work/rows.log"
helper rows sh -c "while :; do timeout 5 $top/bin/psql -qAt -h $database -U postgres \
  -c 'insert into rows default values returning n' 2>/dev/null; sleep 1; done"

step "two masters lose their power for a minute, and the worker restarts: the database goes on"
eventually 60 is_whole
started=$(sql 'select pg_postmaster_start_time()')
power_off two; power_off three
sleep 60
boot two 10.99.0.2; boot three 10.99.0.3
eventually 60 is_whole
inside "$(home)" 'systemctl restart tern-worker'
sleep 25
[ "$(sql 'select pg_postmaster_start_time()')" = "$started" ] || fail "the database was stopped"

for fault in ${FAULTS:-partition paused-worker power cable paused-guard}; do
  victim=$(home)
  boot_id=$(inside "$victim" 'cat /proc/sys/kernel/random/boot_id')
  step "$victim has the database: $fault"
  strike "$fault"
  eventually 180 has_moved
  step "it answers on the other worker"
  mend "$fault"
  eventually 400 is_whole
  [ "$(inside "$victim" 'cat /proc/sys/kernel/random/boot_id')" = "$boot_id" ] || echo "$victim has booted again"
  inside v13 "cd /export; $beats" | one_writer
done
sort "$work/rows.log" >"$work/acknowledged"
lost=$(sql 'select n from rows' | sort | comm -13 - "$work/acknowledged")
[ -z "$lost" ] || fail "rows are lost or were acknowledged twice: $lost"

step "$(wc -l <"$work/acknowledged") rows, none lost; tern stop disarms the watchdog"
inside "$(home)" 'tern stop && sleep 10 && grep -x inactive /sys/class/watchdog/watchdog0/state'
rm "$work"/v1?.img
step "everything passed"
