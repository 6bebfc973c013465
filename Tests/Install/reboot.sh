# `tern reboot` on three masters and a worker: by hand, interrupted, and by three timers that fire in the same second.
# Then `tern poweroff`.
# shellcheck shell=sh disable=SC2154,SC2034 # run.sh sources this after machines.sh
PARTS=found_fleet . Tests/Install/fleet.sh

boots() { for each in red green blue gray; do on $each cat /proc/sys/kernel/random/boot_id; done; }
is_free() { on red tern turn | grep 'is free'; }
is_cordoned() { kubectl get nodes | grep SchedulingDisabled; }
is_needed_nowhere() { for each in red green blue gray; do on $each test ! -e /run/reboot-required || return 1; done; }

# systemd-nspawn ends when its machine reboots. This starts the machine again, and notes how many masters are off.
power_on_again() { # COMMAND...: until it succeeds
  limit=$(($(date +%s) + 600))
  until "$@" >"$work/last.out" 2>&1; do
    [ "$(date +%s)" -lt $limit ] || { cat "$work/last.out" >&2; on red tern turn; fail "not in time: $*"; }
    for pair in red:1 green:2 blue:3 gray:4; do
      [ -z "$(first_process "${pair%:*}")" ] || continue
      # Others that go down meanwhile would be a second master.
      sleep 5
      off=$(for each in red green blue; do on $each systemctl -q is-active tern-master || echo $each; done | xargs)
      case $off in *' '*) fail "these masters are off together: $off" ;; esac
      echo "${pair%:*}" >>"$work/reboots"
      power_off "${pair%:*}"; boot "${pair%:*}" "10.99.0.${pair#*:}"
    done
    sleep 0.5
  done
}
is_done() { is_needed_nowhere && is_free && ! on red systemctl -q is-active tern-reboot; }
has_rebooted() { [ "$(sort "$work/reboots" | xargs)" = "$1" ] || fail "these have rebooted: $(xargs <"$work/reboots")"; }

step "nothing reboots unasked"
before=$(boots)
on red tern reboot --all --if-required | grep 'No machine'
on red tern reboot --all --dry-run | grep 'gray, red\.'
refused 'has no machine' on red tern reboot grey
kubectl create poddisruptionbudget hello --selector app=hello --min-available 2
refused 'disruption budget' on red tern reboot gray --timeout 3s
kubectl delete poddisruptionbudget hello
is_free; ! is_cordoned || fail "a node stays cordoned"
[ "$(boots)" = "$before" ] || fail "a machine has rebooted"

step "another master finishes the reboot of a command that was killed"
: >"$work/reboots"
interrupt red 'moving the pods' 'tern reboot gray'
eventually 90 refused 'tern turn resume' on green tern turn
on green tern turn resume >"$work/resume.out" 2>&1 &
power_on_again is_free
has_rebooted gray; ! is_cordoned || fail "a node stays cordoned"

step "three timers fire in the same second"
: >"$work/reboots"
moment=$(date -u -d '+15 seconds' '+%F %T UTC')
for each in red green blue gray; do on $each touch /run/reboot-required; done
for each in red green blue; do
  on $each sh -ec "mkdir -p /run/systemd/system/tern-reboot.timer.d
    printf '[Timer]\nOnCalendar=\nOnCalendar=$moment\nAccuracySec=1ms\n' >/run/systemd/system/tern-reboot.timer.d/now.conf
    systemctl daemon-reload; systemctl start tern-reboot.timer"
done
power_on_again is_done
has_rebooted "blue gray green red"; ! is_cordoned || fail "a node stays cordoned"
kubectl rollout status deployment/hello --timeout=5s

step "the cluster is switched off, and returns with the same pods"
pods() { kubectl get pods -o 'jsonpath={range .items[*]}{.metadata.uid} {.spec.nodeName}{"\n"}{end}' | sort; }
are_off() { for each in red green blue gray; do [ -z "$(first_process $each)" ] || return 1; done; }
before=$(pods)
on red tern poweroff --dry-run | grep 'blue, gray, green, red'
on red tern poweroff --yes | grep 'goes off now'
eventually 120 are_off
for each in red green blue gray; do power_off $each; done
boot red 10.99.0.1; boot green 10.99.0.2
eventually 60 kubectl get --raw /readyz
# The leader waits a minute for workers after any start.
sleep 80
boot blue 10.99.0.3; boot gray 10.99.0.4
eventually 180 is_free
kubectl rollout status deployment/hello --timeout=60s
[ "$(pods)" = "$before" ] || fail "the pods have changed: $(kubectl get pods -o wide)"
step "everything passed"
