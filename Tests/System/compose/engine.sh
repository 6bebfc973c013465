# An engine for `make test-system NAME=compose`, to be sourced by run.sh: Debian's dockerd, Docker Compose, the images
# that the Dockerfile begins with, and the folder in which `docker compose` runs.
export DOCKER_HOST="unix://$work/docker.sock" DOCKER_CONFIG="$work/client"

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

# The two images that the Dockerfile asks for: Debian itself, and Debian with this machine's Swift. The engine has no
# network, so apt-get finds what the Dockerfile installs in their caches.
make_bases() {
  if [ ! -e "$work/base/opt/made" ]; then
    echo "making a bare Debian system: some minutes, once"
    rm -rf "$work/base" "$work/swift"
    unshare --mount debootstrap --variant=minbase bookworm "$work/base" >"$work/debootstrap.log" 2>&1 \
      || fail "debootstrap failed: see $work/debootstrap.log"
    : >"$work/base/opt/made"
  fi
  [ -e "$work/swift/opt/made" ] || make_swift_base
  download base image
  download swift compile
}

download() { # FOLDER PURPOSE
  packages=$(sh scripts/packages.sh --list "$2" | cut -d' ' -f1 | xargs)
  chroot "$work/$1" sh -c "apt-get update && apt-get install -y --no-install-recommends --download-only $packages" \
    >"$work/download.log" 2>&1 || fail "the packages of the Dockerfile cannot be fetched: see $work/download.log"
}

# It has the libraries that Swift's programs load, and a mirror of the packages that Package.swift names.
make_swift_base() {
  rm -rf "$work/swift" "$work/swift.part"
  cp -a "$work/base" "$work/swift.part"
  chroot "$work/swift.part" sh -c 'apt-get update &&
    apt-get install -y --no-install-recommends libcurl4 libedit2 libncurses6 libsqlite3-0 libxml2' \
    >"$work/download.log" 2>&1 || fail "Swift's libraries cannot be fetched: see $work/download.log"
  for url in $(sed -n 's/.*\.package(url: "\([^"]*\)".*/\1/p' Package.swift); do
    git clone -q --bare --no-local "$url" "$work/swift.part/opt/mirror/${url#https://}.git"
  done
  printf '[url "/opt/mirror/"]\n\tinsteadOf = https://\n' >"$work/swift.part/etc/gitconfig"
  mv "$work/swift.part" "$work/swift"
}

import_bases() {
  tar -C "$work/base" -c . | docker import - debian:12-slim >/dev/null
  toolchain=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
  tar -c -C "$work/swift" . -C "$(dirname "$toolchain")" --transform 's|^usr|./opt/swift/usr|S' usr \
    | docker import --change 'ENV PATH=/opt/swift/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin' - \
      "swift:$(sed -n 's/^ARG SWIFT=//p' Dockerfile)-bookworm" >/dev/null
}

# The clone's files, with the program, if there is one, where `make build` puts it.
project() {
  rm -rf "$work/tern"
  mkdir -p "$work/tern"
  git ls-files -z --cached --others --exclude-standard | tar --null -T - --ignore-failed-read -c | tar -x -C "$work/tern"
  [ -x "$program" ] || return 0
  built=$(uname -m)-unknown-linux-gnu
  mkdir -p "$work/tern/.build/$built/release"
  ln -s "$built/release" "$work/tern/.build/release"
  cp "$program" "$work/tern/.build/release/tern"
  cp "$program-store-sim" "$work/tern/.build/release/tern-store-sim"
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
  import_bases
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
