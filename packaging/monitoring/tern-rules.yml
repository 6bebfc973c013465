# Alerts for a Tern cluster. Each names the command that fixes it; docs/operate/prometheus.md has them all in a table.
# Those about an absent machine are quiet while planned work is on time and nothing else is wrong.
groups:
- name: tern-verdict
  rules:
  - alert: TernFailing
    expr: max by (name, subject) (tern_health_finding{job="tern-master", level="failing"}) == 1
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: "The cluster is failing: {{ $labels.name }} of {{ $labels.subject }}"
      mend: "tern doctor on a master gives the evidence and the remedy"
  - alert: TernAtRisk
    expr: max by (name, subject) (tern_health_finding{job="tern-master", level="at risk"}) == 1 unless on () max(tern_planned_work{job="tern-master"}) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "The cluster is at risk: {{ $labels.name }} of {{ $labels.subject }}"
      mend: "tern doctor on a master gives the remedy; if it is deliberate: tern doctor --accept {{ $labels.name }}"
- name: tern-masters
  rules:
  - alert: TernMajorityLost
    expr: sum(up{job="tern-master"}) <= count(up{job="tern-master"}) / 2
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: "A majority of the masters does not answer: the cluster refuses writes"
      mend: "start the missing masters (systemctl start tern-master); if their disks are lost: tern member recover on a surviving master, or tern restore if there is none"
  - alert: TernMasterDown
    expr: up{job="tern-master"} == 0 unless on () max(tern_planned_work{job="tern-master"}) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "Master {{ $labels.instance }} does not answer"
      mend: "systemctl restart tern-master there; its log: journalctl -u tern-master"
  - alert: TernNoLeader
    expr: max(etcd_server_has_leader{job="tern-master"}) == 0
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: "No master leads: the cluster refuses writes"
      mend: "tern doctor on a master"
  # The changes that planned work has made stay in the window after its end.
  - alert: TernLeaderChangesOften
    expr: increase(etcd_server_leader_changes_seen_total{job="tern-master"}[15m]) > 5 unless on () max(max_over_time(tern_planned_work{job="tern-master"}[16m])) == 1
    labels: {severity: warning}
    annotations:
      summary: "Master {{ $labels.instance }} saw {{ $value | humanize }} changes of the leader in 15 minutes"
      mend: "look for a slow disk, an overloaded machine or a bad network between the masters"
  - alert: TernMastersDisconnected
    expr: etcd_network_active_peers{job="tern-master"} == 0 unless on () max(tern_planned_work{job="tern-master"}) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "Master {{ $labels.instance }} is not connected to member {{ $labels.Remote }}"
      mend: "tern doctor names the member; open port 2380 between the masters"
  - alert: TernOpenFilesNearlyExhausted
    expr: process_open_fds{job="tern-master"} / process_max_fds{job="tern-master"} > 0.8
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Master {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
      mend: "raise LimitNOFILE: systemctl edit tern-master"

- name: tern-store
  rules:
  - alert: TernStoreRefusesWrites
    expr: tern_store_growth_refused{job="tern-master"} == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "The store refuses writes that need space"
      mend: "free disk space below /var/lib/tern on the masters, and delete objects that are not needed"
  - alert: TernStoreNearlyFull
    expr: etcd_mvcc_db_total_size_in_bytes{job="tern-master"} / etcd_server_quota_backend_bytes{job="tern-master"} > 0.8
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The store of master {{ $labels.instance }} has used {{ $value | humanizePercentage }} of its quota"
      mend: "delete objects that are not needed"
  - alert: TernMasterDiskLow
    expr: tern_store_disk_low{job="tern-master"} == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The disk of master {{ $labels.instance }} is nearly full"
      mend: "free disk space below /var/lib/tern there"
  - alert: TernMasterDiskFillsUp
    expr: predict_linear(tern_store_disk_free_bytes{job="tern-master"}[6h], 86400) < 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "The disk of master {{ $labels.instance }} will be full within a day"
      mend: "free disk space below /var/lib/tern there"
  - alert: TernStoreUndecided
    expr: tern_store_state_undecided{job="tern-master"} == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "No majority of the masters agrees on the store's state"
      mend: "stop all masters, then tern restore BACKUP on one of them"
  - alert: TernStoreDamaged
    expr: tern_store_states_wrong{job="tern-master"} > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "A member has had a damaged state for 10 minutes"
      mend: "check that machine's disk; it fetches the leader's state by itself"
  - alert: TernSlowDisk
    expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="tern-master"}[5m])) > 0.25
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "One of 100 writes to the log of master {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
      mend: "give /var/lib/tern a faster disk, or one of its own"
  - alert: TernProposalsFail
    expr: rate(etcd_server_proposals_failed_total{job="tern-master"}[5m]) > 0.1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Writes through master {{ $labels.instance }} fail"
      mend: "tern doctor on a master"

- name: tern-api
  rules:
  - alert: TernAPIErrors
    expr: sum(rate(apiserver_request_total{job="tern-master",code=~"5.."}[5m])) / sum(rate(apiserver_request_total{job="tern-master"}[5m])) > 0.03
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value | humanizePercentage }} of the API's answers are errors of the server"
      mend: "tern doctor on a master; journalctl -u tern-master"
  - alert: TernAPISlow
    expr: histogram_quantile(0.99, sum by (le, verb) (rate(apiserver_request_duration_seconds_bucket{job="tern-master",verb!~"WATCH|CONNECT",subresource!~"log|exec|attach|portforward|proxy"}[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "One of 100 {{ $labels.verb }} requests takes {{ $value | humanizeDuration }}"
      mend: "look at the processors and disks of the masters, and for clients that list too much"

- name: tern-nodes
  rules:
  - alert: TernNodeDown
    expr: up{job="tern-node"} == 0 unless on () max(tern_planned_work{job="tern-master"}) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "Node {{ $labels.node }} does not answer; its pods move to other nodes"
      mend: "systemctl restart tern-worker there; its log: journalctl -u tern-worker"
  - alert: TernNodeDiskLow
    expr: container_fs_usage_bytes{job="tern-node-cadvisor",id="/"} / container_fs_limit_bytes{job="tern-node-cadvisor",id="/"} > 0.85
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Disk {{ $labels.device }} of node {{ $labels.node }} is {{ $value | humanizePercentage }} full"
      mend: "free disk space there; below 10 % pods are evicted if --eviction-hard says so"
  - alert: TernNodeMemoryLow
    expr: container_memory_working_set_bytes{job="tern-node-cadvisor",id="/"} / on (instance) machine_memory_bytes{job="tern-node-cadvisor"} > 0.92
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value | humanizePercentage }} of the memory of node {{ $labels.instance }} is in use"
      mend: "move pods to other nodes or give them limits"
  - alert: TernContainerKilledForMemory
    expr: increase(container_oom_events_total{job="tern-node-cadvisor",container!=""}[10m]) > 0
    labels: {severity: warning}
    annotations:
      summary: "Container {{ $labels.namespace }}/{{ $labels.pod }}/{{ $labels.container }} ran out of memory"
      mend: "raise its memory limit"

- name: tern-health
  rules:
  - alert: TernMemberTrails
    expr: scalar(max(etcd_server_proposals_applied_total{job="tern-master"} offset 1m)) > etcd_server_proposals_applied_total{job="tern-master"} unless on () max(tern_planned_work{job="tern-master"}) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "Master {{ $labels.instance }} is more than a minute behind the others"
      mend: "tern doctor on a master"
  - alert: TernDiskHangs
    expr: tern_store_sync_seconds{job="tern-master"} >= 10
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "The disk of master {{ $labels.instance }} hangs"
      mend: "there: dmesg --level=err,warn"
  - alert: TernClockSkew
    expr: abs(tern_clock_seconds{job="tern-master"} - timestamp(tern_clock_seconds{job="tern-master"})) > 30
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "The clock of master {{ $labels.instance }} is wrong"
      mend: "there: timedatectl set-ntp true"
  - alert: TernLoopStuck
    expr: sum by (job, instance) (tern_loop_troubles{job="tern-master"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A loop of master {{ $labels.instance }} makes no progress on an object"
      mend: "tern doctor names the object"
  - alert: TernNodeNotReady
    expr: min(tern_nodes_not_ready{job="tern-master"}) > 0 unless on () max(tern_planned_work{job="tern-master"}) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "A node is not Ready"
      mend: "tern doctor names the node"
  - alert: TernOffsiteBackup
    expr: max by (state) (tern_offsite_backup{job="tern-master", state!="current"}) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Offsite backups are {{ $labels.state }}"
      mend: "tern doctor says why"
  - alert: TernAuthorityExpires
    expr: min(tern_authority_expiry_seconds{job="tern-master"}) - time() < 180 * 86400
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A CA of the cluster expires within 180 days"
      mend: "tern keys replace: docs/operate/security.md"
  - alert: TernNodeCertificateExpires
    expr: kubelet_certificate_manager_client_ttl_seconds{job="tern-node"} < 14 * 86400 or kubelet_certificate_manager_server_ttl_seconds{job="tern-node"} < 14 * 86400
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A certificate of node {{ $labels.instance }} is not renewed"
      mend: "kubectl get events --field-selector reason=CertificateNotRenewed"
