# The applications of volumes.sh, and the checks of their copies. Each database numbers its transactions, moves money
# between accounts in them, and logs a number only after its commit.
# shellcheck shell=sh disable=SC2154,SC2016 # volumes.sh sources this
version=$(find /usr/lib/postgresql -mindepth 1 -maxdepth 1 -printf '%f\n' | sort -n | tail -n 1)
top=/usr/lib/postgresql/$version
files=${FILES:-100000}

applications_image() { # FILE
  programs="$top/bin/postgres $top/bin/initdb $top/bin/psql $top/lib/plpgsql.so $top/lib/dict_snowball.so /usr/bin/sqlite3"
  # shellcheck disable=SC2086 # a list of paths
  libraries=$(ldd $programs | grep -o '/[^ ]* (' | tr -d '(' | sort -u)
  IMAGE=example.com/apps:1 FILES="$programs $libraries /usr/share/postgresql/$version" sh Tests/System/install/image.sh "$1"
}

application() { # KIND NAME NODE SCRIPT CLAIM...: one replica with the claim NAME-CLAIM at /CLAIM
  kind=$1 app=$2 home=$3 text=$4 mounts='' claims='' strategy='strategy: {type: Recreate}' probe=''; shift 4
  [ "$kind" = Deployment ] || strategy=
  case $text in *httpd*) probe='livenessProbe: {httpGet: {port: 8080}, initialDelaySeconds: 5, periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 1}' ;; esac
  for part; do
    mounts="$mounts {name: $part, mountPath: /$part},"
    claims="$claims {name: $part, persistentVolumeClaim: {claimName: $app-$part}},"
    kubectl apply -f - <<YAML
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $app-$part, annotations: {volume.kubernetes.io/selected-node: $home}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
YAML
  done
  kubectl apply -f - <<YAML
apiVersion: apps/v1
kind: $kind
metadata: {name: $app}
spec:
  $strategy
  selector: {matchLabels: {app: $app}}
  template:
    metadata: {labels: {app: $app}}
    spec:
      securityContext: {runAsUser: 999, runAsGroup: 999}
      terminationGracePeriodSeconds: 1
      volumes: [$claims]
      containers:
      - name: app
        image: example.com/apps:1
        volumeMounts: [$mounts]
        $probe
        command: [/bin/sh, -ec]
        args:
        - |
$(printf '%s\n' "$text" | sed 's/^/          /')
YAML
}

schema='create table if not exists ledger (n integer primary key, note text);
create table if not exists accounts (id integer primary key, money integer, note text);
create index if not exists by_money on accounts (money);
with recursive s(i) as (select 0 union all select i + 1 from s where i < 49999)
insert into accounts select i, 0, '"'$(printf %0100d 0)'"' from s where not exists (select 1 from accounts);'
newest='(select coalesce(max(n), 0) from ledger)'
transaction="begin; insert into ledger values ($newest + 1, 'paid');
update accounts set money = money + 1 where id = ($newest * 7919) % 50000;
update accounts set money = money - 1 where id = ($newest * 4729) % 50000; commit;"
# It prints the number of transactions if none is missing, and each was applied whole.
balance='select max(n) from ledger having max(n) = count(*) and (select sum(money) from accounts) = 0;'

postgres() { # NAME NODE: its log is on a second claim
  application StatefulSet "$1" "$2" "PATH=\$PATH:$top/bin
if [ ! -e /data/made ]; then
  rm -rf /data/db /wal/log; initdb -D /data/db -X /wal/log -k -U postgres -A trust --locale C >/dev/null; : >/data/made
fi
rm -f /data/db/postmaster.pid
postgres -D /data/db -h '' -k /tmp -c max_wal_size=32MB -c min_wal_size=32MB -c shared_buffers=1MB 2>/tmp/log &
sql() { psql -qAt -h /tmp -U postgres -v ON_ERROR_STOP=1 \"\$@\"; }
until sql -c '' 2>/dev/null; do sleep 0.2; done
sql -c \"$schema\" 2>/dev/null
yes \"$transaction select max(n) from ledger, pg_sleep(0.03) where n = $newest;\" | sql" data wal
}

sqlite() { # NAME NODE: it maps the index of its log into memory
  application Deployment "$1" "$2" "sqlite3 -cmd 'pragma journal_mode = wal' /data/db \"$schema\" >/dev/null
while :; do echo \"$transaction select max(n) from ledger;\"; sleep 0.03; done | sqlite3 -bail /data/db" data
}

tree() { # NAME NODE: each step renames a new file into a tree of many. One failed probe restarts it
  application Deployment "$1" "$2" "echo >/tmp/index.html; httpd -p 8080 -h /tmp; cd /data
if [ ! -e made ]; then
  mkdir -p \$(seq 0 99) ledger
  awk 'BEGIN { for (i = 0; i < $files; i++) { f = i % 100 \"/\" i; print i >f; close(f) } }'
  ln 0/0 linked; ln -s 1/1 link; mkfifo pipe; truncate -s 1G sparse; : >made
fi
n=\$(ls ledger | wc -l)
while :; do n=\$((n + 1)); echo \$n >new; mv new ledger/\$n; echo \$n; sleep 0.2; done" data
}

pod() { kubectl get pods -l "app=$1" --field-selector status.phase=Running -o 'jsonpath={.items[0].metadata.name}'; }
inside() { kubectl exec "$(pod "$1")" -- /bin/sh -ec "$2"; }
acknowledged() { kubectl logs --tail=2 "$(pod "$1")" | head -n 1 | grep -x '[0-9][0-9]*'; }
first_write() { kubectl logs "$(pod "$1")" | sed -n 1p | grep -x '[0-9][0-9]*'; }
node_of() { kubectl get pod "$(pod "$1")" -o 'jsonpath={.spec.nodeName}'; }

check_running() { # NAME COUNT: the application has started with at least so many writes, and its data is whole
  eventually 180 first_write "$1"
  [ "$(first_write "$1")" -gt "$2" ] || fail "$1 goes on at $(first_write "$1"), but had acknowledged $2"
  case $1 in
    pg-*) inside "$1" "$top/bin/psql -qAt -h /tmp -U postgres -c '$balance'" ;;
    lite-*) inside "$1" "sqlite3 /data/db 'pragma integrity_check' | grep -qx ok; sqlite3 /data/db '$balance'" ;;
    *) inside "$1" "cd /data; [ -p pipe ]; [ linked -ef 0/0 ]; [ \$(cat link) = 1 ]; [ \$(stat -c %b sparse) -lt 99 ]
      [ \$(find [0-9]* -type f -user 999 | xargs cat | sort -u | wc -l) = $files ]; cat ledger/$2" ;;
  esac | grep -q '[0-9]' || fail "the data of $1 is not whole"
}

check_copy() { # NAME COUNT: restic and the database's own programs open the newest copy, outside the cluster
  copy=$(mktemp -d); chmod 755 "$copy"
  for part in data $(case $1 in pg-*) echo wal ;; esac); do
    mkdir "$copy/$part"
    restic -q -r "$far"/shop/volumes-* -p "$work/password" --no-lock --no-cache dump --tag "whole,claim=default/$1-$part" \
      latest /volume.tar | tar -C "$copy/$part" --numeric-owner -x
  done
  case $1 in
    pg-*)
      rm "$copy/data/db/postmaster.pid"; ln -sfn "$copy/wal/log" "$copy/data/db/pg_wal"; chown -R nobody "$copy"
      found=$(cd "$copy" && setpriv --reuid nobody --regid nogroup --clear-groups sh -ec "PATH=$top/bin:\$PATH
        pg_ctl -s -w -D data/db -l log -o \"-h '' -k $copy -F\" start || { cat log >&2; exit 1; }
        trap 'pg_ctl -s -D data/db -m immediate stop' EXIT
        pg_amcheck -h $copy -U postgres --install-missing --heapallindexed postgres >&2
        psql -qAt -h $copy -U postgres -c '$balance'") || found= ;;
    *) found=$(sqlite3 "$copy/data/db" 'pragma integrity_check' | grep -qx ok && sqlite3 "$copy/data/db" "$balance") || found= ;;
  esac
  rm -rf "$copy"
  [ "${found:-0}" -ge "$2" ] || fail "the copy of $1 has '$found' transactions, but $2 were acknowledged"
}
