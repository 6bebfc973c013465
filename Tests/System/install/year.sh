# `make test-install WHAT=year`, `routine`, `rented` or `manual`: installs the package's dependencies once, and hands over
# to the program in the folder of that name.
# shellcheck shell=sh disable=SC2154 # run.sh sources this while it has the lock of the bare system
sh scripts/packages.sh "$script"
prepared=$base-year more=
[ "$script" != rented ] || prepared=$base-rented more="cloud-init openssh-server nftables wireguard-go wireguard-tools"
[ "$script" != manual ] || prepared=$base-manual more="curl etcd-client openssh-server openssl wireguard-go wireguard-tools"
if [ ! -d "$prepared" ]; then
  echo "installing what the package needs: once"
  rm -rf "$prepared.part"; cp -a "$base" "$prepared.part"; cp "$package" "$prepared.part/opt/tern.deb"
  # shellcheck disable=SC2016 # the inner shell expands its $0
  DEBIAN_FRONTEND=noninteractive chroot "$prepared.part" sh -ec 'apt-get install -y /opt/tern.deb age rclone restic
    apt-get install -y --no-install-recommends $0
    dpkg --purge tern; systemctl disable containerd cron; : >/etc/machine-id
    rm -rf /opt/tern.deb /var/cache/apt /var/lib/apt/lists /var/lib/dbus/machine-id' "$more" >"$work/prepare.log" 2>&1 \
    || fail "the package cannot be installed: see $work/prepare.log"
  mv "$prepared.part" "$prepared"
fi
if [ "$script" = year ] && { [ ! -e "$prepared/usr/bin/wireguard-go" ] || [ ! -e "$prepared/usr/bin/restic" ]; }; then
  chroot "$prepared" sh -ec 'mkdir -p /var/cache/apt/archives/partial; apt-get update
    apt-get install -y --no-install-recommends wireguard-tools wireguard-go restic
    rm -rf /var/cache/apt /var/lib/apt/lists' >"$work/prepare.log" 2>&1 || fail "no WireGuard or restic: see $work/prepare.log"
fi
exec 9>&-
export PYTHONPATH="$PWD"
# shellcheck disable=SC2086 # PHASES is a list of words
case $script in rented|manual) exec python3 -B -m "Tests.System.install.$script" --package "$package" ${PHASES:+--phases $PHASES} ;; esac
# shellcheck disable=SC2086 # PHASES is a list of words
[ "$script" != routine ] \
  || exec python3 -B -m Tests.System.install.routine --package "$package" ${RUNS:+--runs "$RUNS"} ${PHASES:+--phases $PHASES}
# image.sh has another variable START.
exec env -u START python3 -B -m Tests.System.install.year --package "$package" ${NEWER:+--newer "$NEWER"} ${SEED:+--seed "$SEED"} \
  ${STEPS:+--steps "$STEPS"} ${REPLAY:+--replay "$REPLAY"} ${SHRINK:+--shrink "$SHRINK"} ${START:+--start "$START"}
