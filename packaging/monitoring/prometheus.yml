# Prometheus on a machine of its own or on a master. Put ca.crt and token beside this file (docs/operate/prometheus.md) and name
# your masters below.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [tern-rules.yml]
scrape_configs:
- job_name: tern-master
  scheme: https
  tls_config: &tls {ca_file: ca.crt}
  authorization: &token {credentials_file: token}
  static_configs:
  - targets: ['10.0.0.1:6443', '10.0.0.2:6443', '10.0.0.3:6443']

# nodes.yml lists the workers; Prometheus reads it again when it changes. docs/operate/prometheus.md has the command that writes it.
- job_name: tern-node
  scheme: https
  tls_config: *tls
  authorization: *token
  file_sd_configs: &nodes [{files: [nodes.yml]}]

- job_name: tern-node-cadvisor
  scheme: https
  metrics_path: /metrics/cadvisor
  tls_config: *tls
  authorization: *token
  file_sd_configs: *nodes
