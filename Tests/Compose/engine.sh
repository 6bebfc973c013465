# An engine for `make test-compose`, to be sourced by run.sh: Debian's dockerd, Docker Compose, the image that the Dockerfile begins
# with, and the folder in which `docker compose` runs.
export DOCKER_HOST="unix://$work/docker.sock" DOCKER_CONFIG="$work/client"

install_packages() { # no service is started: Debian's packages ask policy-rc.d
  want=
  need() { command -v "$1" >/dev/null 2>&1 || want="$want $2"; }
  need dockerd docker.io; need docker docker.io; need debootstrap debootstrap; need ip iproute2; need nsenter util-linux
  need pgrep procps
  [ -x /bin/busybox ] && ! ldd /bin/busybox >/dev/null 2>&1 || want="$want busybox-static"
  [ -n "$want" ] || return 0
  echo "installing:$want"
  policy=/usr/sbin/policy-rc.d
  if [ -e $policy ]; then policy=; else printf '#!/bin/sh\nexit 101\n' >$policy; chmod 755 $policy; fi
  apt-get update >/dev/null
  DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends --no-remove $want >/dev/null || want=failed
  [ -z "$policy" ] || rm -f $policy
  [ "$want" != failed ] || fail "apt-get failed"
}

# The machine's own Compose 2 or later, else conda-forge's.
find_compose() {
  mkdir -p "$DOCKER_CONFIG/cli-plugins"
  docker compose version >/dev/null 2>&1 && return
  folder=$clone/.build/tools/compose
  own=$(command -v docker-compose) && "$own" version --short 2>/dev/null | grep -qv '^1\.' || own=$folder/bin/docker-compose
  if [ ! -x "$own" ]; then
    command -v micromamba >/dev/null 2>&1 || fail "Docker Compose 2 or later is missing"
    timeout 180 micromamba create -y -q -p "$folder" --override-channels -c conda-forge docker-compose >&2 \
      || fail "Docker Compose could not be fetched from conda-forge"
  fi
  ln -sfn "$own" "$DOCKER_CONFIG/cli-plugins/docker-compose"
}

# Debian itself, for the name that the Dockerfile asks for. The engine has no network: apt-get finds what the Dockerfile installs
# in the image's cache.
make_base() {
  if [ ! -e "$work/base/opt/made" ]; then
    echo "making a bare Debian system: some minutes, once"
    rm -rf "$work/base"
    debootstrap --variant=minbase bookworm "$work/base" >"$work/debootstrap.log" 2>&1 || fail "debootstrap failed: see $work/debootstrap.log"
    : >"$work/base/opt/made"
  fi
  packages=$(tr -d '\\\n' <Dockerfile | sed 's/.*--no-install-recommends \([^&]*\) &&.*/\1/')
  [ "$packages" != "$(cat "$work/base/opt/made")" ] || return 0
  chroot "$work/base" sh -c "apt-get update && apt-get install -y --no-install-recommends --download-only $packages" \
    >"$work/download.log" 2>&1 || fail "the packages of the Dockerfile cannot be fetched: see $work/download.log"
  echo "$packages" >"$work/base/opt/made"
}

# The clone's files for Docker, with the program where swift build puts it.
project() {
  rm -rf "$work/tern"
  built=$(uname -m)-unknown-linux-gnu
  mkdir -p "$work/tern/.build/$built/release"
  ln -s "$built/release" "$work/tern/.build/release"
  cp "$program" "$work/tern/.build/release/tern"
  cp "$program-store-sim" "$work/tern/.build/release/tern-store-sim"
  cp docker-compose.yml Dockerfile .dockerignore "$work/tern/"
}

# Docker 20 gives privileged containers each capability there is, also one that the machine itself lacks, and then cannot start
# them. This runtime leaves CAP_SYS_RESOURCE out.
runtime() {
  lacking=$((0x$(awk '/^CapBnd/ { print $2 }' /proc/self/status) >> 24 & 1 ^ 1))
  [ "$lacking" = 1 ] || return 0
  cat >"$work/runtime" <<SCRIPT
#!/bin/sh
runc=$(command -v runc)
SCRIPT
  cat >>"$work/runtime" <<'SCRIPT'
previous=
bundle=.
for argument; do
  case $previous in --bundle|-b) bundle=$argument ;; --process|-p) sed -i 's/"CAP_SYS_RESOURCE",//g' "$argument" ;; esac
  previous=$argument
done
[ ! -e "$bundle/config.json" ] || sed -i 's/"CAP_SYS_RESOURCE",//g' "$bundle/config.json"
exec "$runc" "$@"
SCRIPT
  chmod 755 "$work/runtime"
  echo "--add-runtime lesser=$work/runtime --default-runtime lesser"
}

engine_on() {
  engine_off
  ip netns add "$tag"
  ip -n "$tag" link set lo up
  # When the first process of this process namespace ends, the kernel ends all others.
  setsid nsenter --net="/run/netns/$tag" unshare --pid --mount --fork --mount-proc --propagation private \
    dockerd --host "$DOCKER_HOST" --data-root "$work/data" --exec-root "$work/run" --pidfile "$work/docker.pid" \
    --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$tag" $(runtime) </dev/null >"$work/docker.log" 2>&1 &
  echo $! >"$work/pid"
  eventually 180 docker version
  tar -C "$work/base" -c . | docker import - debian:12-slim >/dev/null
}

engine_off() {
  if [ -e "$work/pid" ] && outer=$(cat "$work/pid") && first=$(pgrep -P "$outer"); then
    kill -KILL $first
    for _ in $(seq 100); do [ -d "/proc/$outer" ] || break; sleep 0.1; done
  fi
  ip netns delete "$tag" 2>/dev/null || true
  find /sys/fs/cgroup -depth -type d -path "*/$tag*" -exec rmdir {} \; 2>/dev/null || true
  rm -rf "$work/data" "$work/run" "$work/pid" "$work/docker.pid" "$work/docker.sock"
}
