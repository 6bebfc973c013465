# The phase `costs` of volumes.sh: the time and memory of a first backup, beside those of bare restic with the same files
# and remote. It needs no other phase. GIGABYTES has the sizes, and MKFS makes the file system. The remote is in memory.
# shellcheck shell=sh disable=SC2154,SC2016 # volumes.sh sources this

processor_seconds() { # of the machine, with its master and worker
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then awk '/^usage_usec/ { print $2 / 1e6 }' "$(cgroups one)/cpu.stat"
  else awk '{ print $1 / 1e9 }' "/sys/fs/cgroup/cpuacct/$tag-one/cpuacct.usage"; fi
}

# The memory of all processes of the machine that no file backs, in KiB.
anonymous_memory() { on one sh -c 'cat /proc/[0-9]*/status 2>/dev/null' | awk '/^RssAnon/ { sum += $2 } END { print sum }'; }

measure() { # TITLE COMMAND...
  title=$1; shift; sync
  idle=$(anonymous_memory) used=$(processor_seconds) start=$(date +%s.%N)
  while :; do anonymous_memory; sleep 0.5; done >"$work/memory" & sampler=$!
  ("$@" >"$work/run.out" 2>&1 && times >"$work/times") || { kill "$sampler"; fail "$title: $(cat "$work/run.out")"; }
  kill "$sampler"
  # A command that enters the machine stays outside its cgroup.
  own=$(awk -F '[ms ]' 'NR == 2 { print $1 * 60 + $2 + $4 * 60 + $5 }' "$work/times")
  echo "$start $(date +%s.%N) $used $(processor_seconds) $idle $(sort -n "$work/memory" | tail -n 1) $(cat /proc/loadavg)" \
    | awk -v title="$title" -v own="$own" '{ printf "%s: %.1f s, %.1f s of CPU, %d MiB more, load %s\n", title, $2 - $1, $4 - $3 + own, ($6 - $5) / 1024, $7 }'
}

bare() { on one env RCLONE_CONFIG=/opt/rclone.conf RESTIC_PASSWORD=bare restic -q -r rclone:far:bare "$@"; }

costs() {
  sizes=${GIGABYTES:-1 10}; largest=${sizes##* }
  applications_image "$work/apps.tar"
  machine one 1 "${MKFS:-mkfs.xfs}" "$((largest * 3 + 1))G"
  on one tern init --worker --worker-options '--register-with-taints none' >/dev/null
  cp "$work/apps.tar" "$work/one/opt/"; eventually 60 on one tern image load /opt/apps.tar
  make_remote "$((largest + 1))G"; set_up --volumes >/dev/null
  measure "the objects alone" tern offsite run
  application Deployment files one 'sleep 100000' data >/dev/null; eventually 120 inside files true
  folder=$volumes/$(volume_of files-data)
  for size in $sizes; do
    for number in $(seq $((size * 10))); do
      [ -e "$work/one$folder/$number" ] || head -c 100000000 /dev/urandom >"$work/one$folder/$number"
    done
    bare init
    measure "$size GB, restic backup" bare backup "$folder"
    measure "$size GB, restic check --read-data" bare check --read-data
    rm -r "$far/bare"
    measure "$size GB, tern offsite run" tern offsite run; grep '^copied' "$work/run.out"
    rm -r "$far"/shop/volumes-*
  done
}
