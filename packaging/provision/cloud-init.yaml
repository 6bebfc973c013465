#cloud-config
# Makes a Debian machine part of a new Tern cluster: see docs/start/unattended.md. Set the values at the top of the
# script, and give the same file to all masters. A further worker gets it with the workers' secret.
write_files:
- path: /var/lib/cloud/scripts/per-boot/tern-setup
  permissions: '0700'
  content: |
    #!/bin/sh
    package_url='https://example.com/tern.deb'
    package_sha256='the first word that sha256sum prints for the package'
    masters='192.0.2.1,198.51.100.1,203.0.113.1'
    secret='the line that tern token secret prints'
    options='--worker'
    worker_flags='--register-with-taints none'
    master_flags='--encrypt-pod-traffic'

    # This script runs at each boot until it has succeeded, so a reboot in the middle does no harm.
    set -euf
    export DEBIAN_FRONTEND=noninteractive
    install_packages() { apt-get -o DPkg::Lock::Timeout=600 install -y "$@"; }
    if [ "$(dpkg-query -W -f '${db:Status-Status}' tern 2>/dev/null)" != installed ]; then
      dpkg --configure -a
      # This command does not wait for a lock.
      for try in $(seq 60); do apt-get update && break; [ "$try" -lt 60 ]; sleep 10; done
      install_packages --no-install-recommends wget ca-certificates wireguard-tools
      wget --no-verbose --retry-connrefused -O /var/cache/tern.deb "$package_url"
      echo "$package_sha256  /var/cache/tern.deb" | sha256sum --check
      install_packages --install-recommends /var/cache/tern.deb
      rm /var/cache/tern.deb
    fi
    echo "$secret" | tern join "$masters" --secret-file - $options --worker-options "$worker_flags" -- $master_flags
    rm "$0"
