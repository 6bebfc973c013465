# promtool test rules tern-rules-test.yml
rule_files: [tern-rules.yml]
evaluation_interval: 30s
tests:
- name: each finding is one alert, however many masters report it, and ends with its series
  interval: 30s
  input_series:
  - {series: 'tern_health_finding{job="tern-master",instance="m1",name="link-down",subject="m2,m3",level="at risk"}', values: '1x8 stale'}
  - {series: 'tern_health_finding{job="tern-master",instance="m2",name="link-down",subject="m2,m3",level="at risk"}', values: '1x8 stale'}
  - {series: 'tern_health_finding{job="tern-master",instance="m1",name="dns-unreachable",subject="w1",level="failing"}', values: '1x8 stale'}
  alert_rule_test:
  - eval_time: 3m
    alertname: TernAtRisk
    exp_alerts:
    - exp_labels: {severity: warning, name: link-down, subject: "m2,m3"}
      exp_annotations:
        summary: "The cluster is at risk: link-down of m2,m3"
        mend: "tern doctor on a master gives the remedy; if it is deliberate: tern doctor --accept link-down"
  - eval_time: 1m
    alertname: TernFailing
    exp_alerts:
    - exp_labels: {severity: critical, name: dns-unreachable, subject: w1}
      exp_annotations:
        summary: "The cluster is failing: dns-unreachable of w1"
        mend: "tern doctor on a master gives the evidence and the remedy"
  - {eval_time: 5m, alertname: TernAtRisk}
  - {eval_time: 5m, alertname: TernFailing}

- name: planned work pages only once it is overdue
  interval: 30s
  input_series:
  - {series: 'up{job="tern-master",instance="m3"}', values: '0x20'}
  - {series: 'tern_health_finding{job="tern-master",instance="m1",name="planned-work",subject="m3",level="at risk"}', values: '1x10 stale'}
  - {series: 'tern_planned_work{job="tern-master",instance="m1"}', values: '1x10 0x10'}
  alert_rule_test:
  - {eval_time: 5m, alertname: TernMasterDown}
  - {eval_time: 5m, alertname: TernAtRisk}
  - eval_time: 9m
    alertname: TernMasterDown
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m3}
      exp_annotations:
        summary: Master m3 does not answer
        mend: "systemctl restart tern-master there; its log: journalctl -u tern-master"

- name: changes of the leader during planned work never fire, and later ones do
  interval: 1m
  input_series:
  - {series: 'etcd_server_leader_changes_seen_total{job="tern-master",instance="m1"}', values: '1 1 4 7 10x20 11+1x20'}
  - {series: 'tern_planned_work{job="tern-master",instance="m1"}', values: '0 1 1 1 0x41'}
  alert_rule_test:
  - {eval_time: 6m, alertname: TernLeaderChangesOften}
  - {eval_time: 17m, alertname: TernLeaderChangesOften}
  - eval_time: 45m
    alertname: TernLeaderChangesOften
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1}
      exp_annotations:
        summary: Master m1 saw 15 changes of the leader in 15 minutes
        mend: look for a slow disk, an overloaded machine or a bad network between the masters

- name: one of three masters fails
  interval: 30s
  input_series:
  - {series: 'up{job="tern-master",instance="m1"}', values: '1x20'}
  - {series: 'up{job="tern-master",instance="m2"}', values: '1x20'}
  - {series: 'up{job="tern-master",instance="m3"}', values: '1 1 0x18'}
  - {series: 'etcd_server_has_leader{job="tern-master",instance="m1"}', values: '1x20'}
  - {series: 'etcd_network_active_peers{job="tern-master",instance="m1",Remote="c3"}', values: '1 1 0x18'}
  alert_rule_test:
  - {eval_time: 2m, alertname: TernMasterDown}
  - eval_time: 5m
    alertname: TernMasterDown
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m3}
      exp_annotations:
        summary: Master m3 does not answer
        mend: "systemctl restart tern-master there; its log: journalctl -u tern-master"
  - eval_time: 5m
    alertname: TernMastersDisconnected
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1, Remote: c3}
      exp_annotations:
        summary: Master m1 is not connected to member c3
        mend: tern doctor names the member; open port 2380 between the masters
  - {eval_time: 5m, alertname: TernMajorityLost}
  - {eval_time: 5m, alertname: TernNoLeader}

- name: two of three masters fail
  interval: 30s
  input_series:
  - {series: 'up{job="tern-master",instance="m1"}', values: '1x20'}
  - {series: 'up{job="tern-master",instance="m2"}', values: '0x20'}
  - {series: 'up{job="tern-master",instance="m3"}', values: '0x20'}
  - {series: 'etcd_server_has_leader{job="tern-master",instance="m1"}', values: '0x20'}
  alert_rule_test:
  - eval_time: 2m
    alertname: TernMajorityLost
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: "A majority of the masters does not answer: the cluster refuses writes"
        mend: "start the missing masters (systemctl start tern-master); if their disks are lost: tern member recover on a surviving master, or tern restore if there is none"
  - eval_time: 2m
    alertname: TernNoLeader
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: "No master leads: the cluster refuses writes"
        mend: tern doctor on a master

- name: the store fills up
  interval: 1m
  input_series:
  - {series: 'etcd_mvcc_db_total_size_in_bytes{job="tern-master",instance="m1"}', values: '50+10x10'}
  - {series: 'etcd_server_quota_backend_bytes{job="tern-master",instance="m1"}', values: '100x20'}
  - {series: 'tern_store_growth_refused{job="tern-master",instance="m1"}', values: '0x5 1x10'}
  alert_rule_test:
  - {eval_time: 3m, alertname: TernStoreNearlyFull}
  - eval_time: 10m
    alertname: TernStoreNearlyFull
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1}
      exp_annotations:
        summary: The store of master m1 has used 150% of its quota
        mend: delete objects that are not needed
  - eval_time: 8m
    alertname: TernStoreRefusesWrites
    exp_alerts:
    - exp_labels: {severity: critical, job: tern-master, instance: m1}
      exp_annotations:
        summary: The store refuses writes that need space
        mend: free disk space below /var/lib/tern on the masters, and delete objects that are not needed

- name: the API answers with errors
  interval: 1m
  input_series:
  - {series: 'apiserver_request_total{job="tern-master",code="200"}', values: '0+90x30'}
  - {series: 'apiserver_request_total{job="tern-master",code="503"}', values: '0+10x30'}
  alert_rule_test:
  - eval_time: 20m
    alertname: TernAPIErrors
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: "10% of the API's answers are errors of the server"
        mend: tern doctor on a master; journalctl -u tern-master

- name: a node fails, another one runs out of memory
  interval: 1m
  input_series:
  - {series: 'up{job="tern-node",instance="10.0.0.4:10250",node="w1"}', values: '1 0x20'}
  - {series: 'container_memory_working_set_bytes{job="tern-node-cadvisor",id="/",instance="10.0.0.5:10250"}', values: '95x20'}
  - {series: 'machine_memory_bytes{job="tern-node-cadvisor",instance="10.0.0.5:10250"}', values: '100x20'}
  alert_rule_test:
  - eval_time: 5m
    alertname: TernNodeDown
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-node, instance: "10.0.0.4:10250", node: w1}
      exp_annotations:
        summary: Node w1 does not answer; its pods move to other nodes
        mend: "systemctl restart tern-worker there; its log: journalctl -u tern-worker"
  - eval_time: 15m
    alertname: TernNodeMemoryLow
    exp_alerts:
    - exp_labels: {severity: warning, instance: "10.0.0.5:10250"}
      exp_annotations:
        summary: 95% of the memory of node 10.0.0.5:10250 is in use
        mend: move pods to other nodes or give them limits
- name: m1 is unwell in every way, and m2 is well
  interval: 30s
  input_series:
  - {series: 'etcd_server_proposals_applied_total{job="tern-master",instance="m1"}', values: '5x20'}
  - {series: 'etcd_server_proposals_applied_total{job="tern-master",instance="m2"}', values: '5+9x20'}
  - {series: 'tern_store_sync_seconds{job="tern-master",instance="m1"}', values: '0+30x20'}
  - {series: 'tern_store_sync_seconds{job="tern-master",instance="m2"}', values: '1x20'}
  - {series: 'tern_clock_seconds{job="tern-master",instance="m1"}', values: '90+30x20'}
  - {series: 'tern_clock_seconds{job="tern-master",instance="m2"}', values: '1+30x20'}
  - {series: 'tern_loop_troubles{job="tern-master",instance="m1"}', values: '1x20'}
  - {series: 'tern_loop_troubles{job="tern-master",instance="m2"}', values: '0x20'}
  - {series: 'tern_offsite_backup{job="tern-master",instance="m1",state="missing"}', values: '1x20'}
  - {series: 'tern_offsite_backup{job="tern-master",instance="m1",state="failed"}', values: '0x20'}
  - {series: 'tern_nodes_not_ready{job="tern-master",instance="m1"}', values: '1x20'}
  - {series: 'tern_authority_expiry_seconds{job="tern-master",instance="m1"}', values: '86400x20'}
  - {series: 'kubelet_certificate_manager_server_ttl_seconds{job="tern-node",instance="m1"}', values: '86400x20'}
  - {series: 'kubelet_certificate_manager_server_ttl_seconds{job="tern-node",instance="m2"}', values: '8640000x20'}
  alert_rule_test:
  - eval_time: 8m
    alertname: TernMemberTrails
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1}
      exp_annotations:
        summary: Master m1 is more than a minute behind the others
        mend: "tern doctor on a master"
  - eval_time: 8m
    alertname: TernDiskHangs
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1}
      exp_annotations:
        summary: The disk of master m1 hangs
        mend: "there: dmesg --level=err,warn"
  - eval_time: 8m
    alertname: TernClockSkew
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1}
      exp_annotations:
        summary: The clock of master m1 is wrong
        mend: "there: timedatectl set-ntp true"
  - eval_time: 8m
    alertname: TernLoopStuck
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-master, instance: m1}
      exp_annotations:
        summary: A loop of master m1 makes no progress on an object
        mend: "tern doctor names the object"
  - eval_time: 8m
    alertname: TernNodeNotReady
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: A node is not Ready
        mend: "tern doctor names the node"
  - eval_time: 8m
    alertname: TernAuthorityExpires
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: A CA of the cluster expires within 180 days
        mend: "tern keys replace: docs/operate/security.md"
  - eval_time: 8m
    alertname: TernNodeCertificateExpires
    exp_alerts:
    - exp_labels: {severity: warning, job: tern-node, instance: m1}
      exp_annotations:
        summary: A certificate of node m1 is not renewed
        mend: "kubectl get events --field-selector reason=CertificateNotRenewed"
  - eval_time: 8m
    alertname: TernOffsiteBackup
    exp_alerts:
    - exp_labels: {severity: warning, state: missing}
      exp_annotations:
        summary: Offsite backups are missing
        mend: "tern doctor says why"
