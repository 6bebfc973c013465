# Prometheus on a machine of its own or on a master. Put ca.crt and token beside this file (docs/operate/prometheus.md),
# and replace 10.0.0.1, 10.0.0.2 and 10.0.0.3 with the addresses of your masters.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [tern-rules.yml]
scrape_configs:
# The masters are listed, because the alert for a lost quorum needs them while no API server answers.
- job_name: tern-master
  scheme: https
  tls_config: &tls {ca_file: ca.crt}
  # Without the type, Prometheus 2.42 gets 403 when it asks for the nodes.
  authorization: &token {type: Bearer, credentials_file: token}
  static_configs:
  - targets: ['10.0.0.1:6443', '10.0.0.2:6443', '10.0.0.3:6443']

# Each master is asked for the nodes, so that any of them can be lost. Prometheus scrapes a node only once.
- job_name: tern-node
  scheme: https
  tls_config: *tls
  authorization: *token
  http_sd_configs: &nodes
  - {url: 'https://10.0.0.1:6443/tern/targets', tls_config: *tls, authorization: *token}
  - {url: 'https://10.0.0.2:6443/tern/targets', tls_config: *tls, authorization: *token}
  - {url: 'https://10.0.0.3:6443/tern/targets', tls_config: *tls, authorization: *token}

- job_name: tern-node-cadvisor
  scheme: https
  metrics_path: /metrics/cadvisor
  tls_config: *tls
  authorization: *token
  http_sd_configs: *nodes
