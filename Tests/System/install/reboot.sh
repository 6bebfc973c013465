# `tern reboot` on three masters and a worker: by hand, interrupted, and by three timers that fire in the same second.
# Then `tern poweroff`. Four pods must stay on the worker through all of it, with their files.
# shellcheck shell=sh disable=SC2154,SC2034 # run.sh sources this after machines.sh
PARTS=found_fleet . Tests/System/install/fleet.sh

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

# Each notes its starts and its orderly ends, and exits with 0 like a program whose work is done.
keeper() { # GRACE SECONDS-TO-STOP VOLUME
  cat <<SPEC
{nodeSelector: {kubernetes.io/hostname: gray}, terminationGracePeriodSeconds: $1, volumes: [{name: files, $3}],
        containers: [{name: main, image: "example.com/hello:1", volumeMounts: [{name: files, mountPath: /files}],
          command: [/bin/busybox, sh, -c, "trap '/bin/busybox sleep $2; echo end >>/files/log; exit 0' TERM;
            echo start >>/files/log; while :; do /bin/busybox sleep 1; done"]}]
SPEC
}
keepers() { kubectl get pods -l keeper -o 'jsonpath={range .items[*]}{.metadata.uid} {.status.phase}{"\n"}{end}' | sort; }
have_log() { # WORDS
  for pod in $(kubectl get pods -l keeper -o name); do
    said=$(kubectl exec "$pod" -- /bin/busybox cat /files/log | xargs)
    [ "$said" = "$1" ] || { echo "$pod has the log '$said', not '$1'"; return 1; }
  done
}
have_stayed() { # WORDS
  eventually 120 have_log "$1"
  [ "$(keepers)" = "$kept" ] || fail "a pod has not stayed: $(kubectl get pods -o wide)"
}

step "pods that must stay: without a controller, with a local claim, and not safe to evict"
kubectl apply -f - <<YAML
apiVersion: v1
kind: Pod
metadata: {name: bare, labels: {keeper: bare}}
spec: $(keeper 30 1 'emptyDir: {}'), restartPolicy: Never}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: data}
spec:
  selector: {matchLabels: {keeper: data}}
  template:
    metadata: {labels: {keeper: data}}
    spec: $(keeper 90 32 'persistentVolumeClaim: {claimName: data}')}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  replicas: 2
  selector: {matchLabels: {keeper: cache}}
  template:
    metadata: {labels: {keeper: cache}, annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "false"}}
    spec: $(keeper 30 1 'emptyDir: {}'),
        tolerations: [{key: node.kubernetes.io/not-ready, effect: NoExecute, tolerationSeconds: 1},
          {key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: 1}]}
YAML
for each in data cache; do kubectl rollout status deployment/$each --timeout=180s; done
kubectl wait pod/bare --for=condition=Ready --timeout=60s
kept=$(keepers)
# This one comes back to the cordoned node after each eviction.
kubectl create deployment pinned --image=example.com/hello:1 --dry-run=client -o yaml \
  | sed 's/^      containers:/      terminationGracePeriodSeconds: 1\n      nodeName: gray\n&/' | kubectl apply -f -

step "the units that end by themselves succeed without a terminal"
on red touch /var/lib/tern/rebooting
for unit in tern-backup tern-reboot tern-reboot-finish; do on red systemctl start --wait $unit; done

step "nothing reboots unasked"
before=$(boots)
on red tern reboot --all --if-required | grep 'No machine'
on red tern reboot --all --dry-run | grep 'gray, red\.'
refused 'has no machine' on red tern reboot grey
for words in 'reboot gray' 'reboot --all' poweroff; do refused 'not confirmed' on red sh -c "tern $words </dev/null"; done
on red tern reboot gray --dry-run | grep 'default/bare has no controller'
refused 'cache.* not safe to evict' on red tern remove gray --yes
# The budget allows the eviction of either pod, but not of both.
kubectl create poddisruptionbudget cache --selector keeper=cache --max-unavailable 1
kubectl wait poddisruptionbudget/cache --for=condition=DisruptionAllowed
refused 'would pause.*disruption budget' on red tern reboot gray --yes --timeout 3s
kubectl delete poddisruptionbudget cache
is_free; ! is_cordoned || fail "a node stays cordoned"
[ "$(boots)" = "$before" ] || fail "a machine has rebooted"

step "the end of a turn lifts the cordon of a command that was killed"
interrupt red 'moving the pods' 'tern reboot gray --yes'
is_cordoned
kubectl delete --raw "/tern/turn?id=$(kubectl get --raw /tern/turn | sed 's/.*"id":"\([^"]*\)".*/\1/')"
is_uncordoned() { ! is_cordoned; }
eventually 30 is_uncordoned

step "a command that takes over a killed one does not go on with its list"
interrupt red 'moving the pods' 'tern reboot gray --yes'
on red tern reboot --all --if-required --yes | grep 'No machine'
is_free; is_uncordoned
[ "$(boots)" = "$before" ] || fail "a machine has rebooted"

step "another master finishes the reboot of a command that was killed, when no program blocks it any more"
: >"$work/reboots"
interrupt red 'moving the pods' 'tern reboot gray --yes'
eventually 90 refused 'tern turn resume' on green tern turn
on gray systemd-run --unit installation systemd-inhibit --what shutdown sleep 600
on green tern turn resume >"$work/resume.out" 2>&1 &
eventually 240 grep 'the shutdown of gray waits' "$work/resume.out"
on gray systemctl stop installation
power_on_again is_free
has_rebooted gray; ! is_cordoned || fail "a node stays cordoned"
have_stayed 'start end start'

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
have_stayed 'start end start end start'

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
have_stayed 'start end start end start end start'
step "everything passed"
