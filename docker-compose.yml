# Three masters and two workers on one Docker engine: docker compose up -d --build.
# The identity (certificate authorities) is made by one of the masters in the volume `identity`, which the others read.
# Workers do not get it: `token` makes them a token in the volume `join`, which is good for 24 hours after its start.
# An administrator's kubeconfig: docker compose exec m1 tern kubeconfig --pki-dir /identity --server https://127.0.0.1:6443

x-master: &master
  image: tern.local/tern:1
  restart: unless-stopped
  volumes: ["identity:/identity"]
  networks: [tern]

x-worker: &worker
  image: tern.local/tern:1
  privileged: true
  restart: unless-stopped
  entrypoint:
    - /bin/sh
    - -euc
    - |
      until [ -s /join/ca-hash ]; do sleep 1; done
      exec tern "$$@" --token-file /join/token --ca-cert-hash "$$(cat /join/ca-hash)"
    - tern
  tmpfs: ["/run"]
  depends_on: [token]

services:
  m1:
    <<: *master
    build: {context: ., args: [RELEASE]}
    hostname: m1
    command: ["master", "--name", "m1", "--data-dir", "/data", "--pki-dir", "/identity", "--advertise-address", "10.89.1.11",
      "--initial-cluster", "m1=https://10.89.1.11:2380,m2=https://10.89.1.12:2380,m3=https://10.89.1.13:2380"]
    networks: {tern: {ipv4_address: 10.89.1.11}}
    volumes: ["identity:/identity", "m1:/data"]
    ports: ["127.0.0.1:6443:6443"]
  m2:
    <<: *master
    hostname: m2
    command: ["master", "--name", "m2", "--data-dir", "/data", "--pki-dir", "/identity", "--advertise-address", "10.89.1.12",
      "--initial-cluster", "m1=https://10.89.1.11:2380,m2=https://10.89.1.12:2380,m3=https://10.89.1.13:2380"]
    networks: {tern: {ipv4_address: 10.89.1.12}}
    volumes: ["identity:/identity", "m2:/data"]
    depends_on: [m1]
  m3:
    <<: *master
    hostname: m3
    command: ["master", "--name", "m3", "--data-dir", "/data", "--pki-dir", "/identity", "--advertise-address", "10.89.1.13",
      "--initial-cluster", "m1=https://10.89.1.11:2380,m2=https://10.89.1.12:2380,m3=https://10.89.1.13:2380"]
    networks: {tern: {ipv4_address: 10.89.1.13}}
    volumes: ["identity:/identity", "m3:/data"]
    depends_on: [m1]
  token:
    image: tern.local/tern:1
    restart: on-failure
    entrypoint:
      - /bin/sh
      - -euc
      - |
        umask 077
        line=$$(tern token create --join worker --uses 2 --pki-dir /identity --server 10.89.1.11:6443,10.89.1.12:6443,10.89.1.13:6443)
        rest=$${line#*--token }
        echo "$${rest%% *}" >/join/token
        echo "$${line##* }" >/join/ca-hash
    networks: [tern]
    volumes: ["identity:/identity:ro", "join:/join"]
    depends_on: [m1]
  w1:
    <<: *worker
    hostname: w1
    command: ["worker", "--name", "w1", "--data-dir", "/data", "--node-ip", "10.89.1.21",
      "--masters", "10.89.1.11:6443,10.89.1.12:6443,10.89.1.13:6443"]
    networks: {tern: {ipv4_address: 10.89.1.21}}
    volumes: ["join:/join:ro", "w1:/data"]
  w2:
    <<: *worker
    hostname: w2
    command: ["worker", "--name", "w2", "--data-dir", "/data", "--node-ip", "10.89.1.22",
      "--masters", "10.89.1.11:6443,10.89.1.12:6443,10.89.1.13:6443"]
    networks: {tern: {ipv4_address: 10.89.1.22}}
    volumes: ["join:/join:ro", "w2:/data"]

networks:
  tern:
    ipam: {config: [{subnet: 10.89.1.0/24}]}

volumes: {identity: {}, join: {}, m1: {}, m2: {}, m3: {}, w1: {}, w2: {}}
