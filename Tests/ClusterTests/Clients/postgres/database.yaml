# PostgreSQL with its data on a claim, and a client that inserts one row after another and prints each number that the
# database has acknowledged.
apiVersion: v1
kind: Namespace
metadata: {name: postgres}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: postgres}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: postgres}
spec:
  serviceName: db
  replicas: 1
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      terminationGracePeriodSeconds: 10
      containers:
      - name: postgres
        image: tern.local/postgres:1
        command: [sh, -c]
        args:
        - |
          set -e
          if [ ! -d /data/db ]; then
            rm -rf /data/new
            initdb --pgdata /data/new --username postgres --auth trust --encoding UTF8 --locale C
            echo 'host all all all trust' >> /data/new/pg_hba.conf
            mv /data/new /data/db
          fi
          chmod 00700 /data/db    # fsGroup widens the mode for each new pod, and PostgreSQL refuses that
          exec postgres -D /data/db -c 'listen_addresses=*' -k /tmp
        ports: [{containerPort: 5432}]
        readinessProbe: {exec: {command: [psql, -h, /tmp, -U, postgres, -c, select 1]}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
