# What survival.sh, plug.sh and fencing.sh share: three masters with one address, and PostgreSQL.
# shellcheck shell=sh disable=SC2154 # run.sh sources this after machines.sh
api=10.99.0.100
database=10.99.0.210

outside() { ip netns exec "$tag" "$@"; }

helper() { # NAME COMMAND...: a server on the switch, until the end of the run
  helper=$work/$1; shift
  ip netns exec "$tag" "$@" </dev/null >>"$helper.log" 2>&1 &
  echo $! >"$helper.helper"
}

refused() { # PATTERN COMMAND...: the command fails and says why
  pattern=$1; shift
  if "$@" >"$work/refused.out" 2>&1 || ! grep -q -e "$pattern" "$work/refused.out"; then
    echo "'$*' does not fail with '$pattern': $(cat "$work/refused.out")" >&2; return 1
  fi
}

boot_all() {
  boot one 10.99.0.1; boot two 10.99.0.2; boot three 10.99.0.3
  everywhere apt-get install -y /opt/tern.deb age rclone
}

found() {
  on one tern init --api-address $api -- --cloud-provider static --load-balancer-addresses $database-10.99.0.240 \
    >"$work/commands"
  for name in two three; do on $name sh -c "$(grep 'tern join.*--identity-key' "$work/commands")"; done
  join_worker=$(grep 'tern join' "$work/commands" | grep -v -e --identity-key)
}

add_workers() { # FLAGS
  sh Tests/System/install/image.sh "$work/hello.tar"
  for name in one two three; do on $name sh -c "$join_worker ${1:+-- $1}"; cp "$work/hello.tar" "$work/$name/opt/"; done
  eventually 60 kubectl wait node one two three --for=condition=Ready --timeout=1s
  everywhere tern image load /opt/hello.tar
}

holder() { # the machines that have the shared address
  for each in one two three; do if on $each ip address show dev lo 2>/dev/null | grep -q $api; then echo $each; fi; done
}

postgres_image() { # FILE
  sh scripts/packages.sh test
  version=$(find /usr/lib/postgresql -mindepth 1 -maxdepth 1 -printf '%f\n' | sort -n | tail -n 1)
  top=/usr/lib/postgresql/$version
  programs="$top/bin/postgres $top/bin/initdb $top/lib/plpgsql.so $top/lib/dict_snowball.so"
  # shellcheck disable=SC2086 # a list of paths
  libraries=$(ldd $programs | grep -o '/[^ ]* (' | tr -d '(' | sort -u)
  IMAGE=example.com/postgres:1 FILES="$programs $libraries /usr/share/postgresql/$version" sh Tests/System/install/image.sh "$1"
}

sql() { outside timeout 5 "$top/bin/psql" -qAt -h $database -U postgres -c "$1"; }

# Each container also keeps writing a file of its own, whose times show whether two ever ran at once.
deploy_database() { # VOLUME: the source of the PersistentVolume
  kubectl apply -f - <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: db}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], storageClassName: shared, $1}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {type: LoadBalancer, loadBalancerIP: $database, selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      nodeSelector: {tern.local/fencing: "true"}
      securityContext: {runAsUser: 999, runAsGroup: 999}
      terminationGracePeriodSeconds: 3
      containers:
      - name: postgres
        image: example.com/postgres:1
        command: [/bin/sh, -ec]
        args:
        - |
          beat=/data/beat-\$(cat /proc/sys/kernel/random/uuid); echo >\$beat.first
          while :; do echo >>\$beat; sleep 0.2; done &
          if [ ! -d /data/db ]; then
            rm -rf /data/new; $top/bin/initdb -D /data/new -U postgres -A trust --locale C
            echo 'host all all all trust' >>/data/new/pg_hba.conf; mv /data/new /data/db
          fi
          exec $top/bin/postgres -D /data/db -h '*' -k /tmp -c recovery_init_sync_method=syncfs
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: shared, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
YAML
  eventually 400 sql 'create table if not exists rows (n serial)'
}

# For a shell in the volume: a line for each container, with the times of its first and last write.
# shellcheck disable=SC2016,SC2034
beats='for first in beat-*.first; do echo $(stat -c %.3Y $first ${first%.first}); done'

one_writer() { # reads the lines of $beats
  sort -n | awk 'NR > 1 && $1 <= end { print "two writers for " end - $1 " s"; wrong = 1 } $2 > end { end = $2 }
    END { print NR " writers in all"; exit wrong || NR < 2 }'
}
