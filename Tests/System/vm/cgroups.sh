#!/bin/sh
# Checks what pods get from cgroup v2, as the kernel has it: limits of a container and of its pod, the kill of a whole container
# that exceeds its memory, pressure figures. Needs kubectl and a cluster whose workers have cgroup v2, with either cgroup driver.
#   sh Tests/System/vm/cgroups.sh IMAGE        an image with busybox
set -eu
step() { echo "--- $*"; }
expect() { [ "$2" = "$3" ] || { echo "$1 is '$2', not '$3'"; exit 1; }; echo "$1: $2"; }
inside() { kubectl exec cgroups -- sh -c "$1"; }
field() { kubectl get pod cgroups -o "jsonpath={$1}"; }

kubectl apply -f - <<POD
apiVersion: v1
kind: Pod
metadata: {name: cgroups}
spec:
  terminationGracePeriodSeconds: 0
  resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {cpu: 700m, memory: 96Mi}}
  volumes: [{name: groups, hostPath: {path: /sys/fs/cgroup}}]
  containers:
  - name: main
    image: $1
    command: [sleep, "100000"]
    resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {cpu: 500m, memory: 64Mi}}
    volumeMounts: [{name: groups, mountPath: /groups, readOnly: true}]
POD
kubectl wait pod/cgroups --for=condition=Ready --timeout=120s

step "limits of a container and of its pod"
expect "the container" "$(inside 'cd /sys/fs/cgroup; echo $(cat memory.max cpu.max memory.oom.group)')" "67108864 50000 100000 1"
group=$(inside "find /groups -type d -name '*pod$(field .metadata.uid | tr - '?')*'")
expect "the pod" "$(inside "cd $group; echo \$(cat memory.max cpu.max)")" "100663296 70000 100000"

step "pressure in the summary and in the metrics"
node=/api/v1/nodes/$(field .spec.nodeName)/proxy
kubectl get --raw "$node/stats/summary" | grep -q '"psi"'
kubectl get --raw "$node/metrics/cadvisor" | grep -q '^container_pressure_cpu_waiting_seconds_total{.*pod="cgroups"'

step "one process exceeds the memory limit, and the whole container ends"
! inside 'dd if=/dev/zero of=/dev/null bs=200M count=1' || { echo "200 MiB fitted into a limit of 64 MiB"; exit 1; }
kubectl wait pod/cgroups --for='jsonpath={.status.containerStatuses[0].restartCount}=1' --timeout=120s
expect "the reason" "$(field '.status.containerStatuses[0].lastState.terminated.reason')" OOMKilled
kubectl delete pod cgroups
