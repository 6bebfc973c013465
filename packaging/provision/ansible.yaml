# Makes a new Tern cluster of the Debian machines in the inventory's groups `masters` and `workers`: see
# docs/start/unattended.md. It needs the variables tern_package_url, tern_package_sha256 and tern_secret.
# The masters wait for each other, so Ansible must run them together: do not set `serial`, or fewer forks than masters.
- name: Make a Tern cluster
  hosts: masters:workers
  become: true
  gather_facts: false
  vars:
    # The masters' names in the inventory must be their addresses or DNS names, unless you set this.
    tern_masters: "{{ groups.masters | join(',') }}"
    tern_options: --worker
    tern_worker_flags: --register-with-taints none
    tern_master_flags: --encrypt-pod-traffic
    tern_role: "{{ 'master' if 'masters' in group_names else 'worker' }}"
    tern_join: >-
      tern join {{ tern_masters | quote }} --secret-file - {{ tern_options }}
      --worker-options {{ tern_worker_flags | quote }} -- {{ tern_master_flags }}
  tasks:
    - name: Look for the package
      ansible.builtin.command:
        argv: [dpkg-query, --show, --showformat, "${db:Status-Status}", tern]
      register: package
      changed_when: false
      failed_when: package.rc > 1

    # The play never upgrades: `tern upgrade` does that, one machine at a time.
    - name: Install the package
      when: package.stdout != 'installed'
      # The other masters would wait for this machine until their timeout.
      any_errors_fatal: true
      block:
        - name: Download the package
          ansible.builtin.get_url:
            url: "{{ tern_package_url }}"
            checksum: sha256:{{ tern_package_sha256 }}
            dest: /var/cache/tern.deb
            mode: "0644"

        - name: Install the package and those that it needs
          ansible.builtin.shell: |
            set -e
            # This command does not wait for a lock, which a machine often holds after its first boot.
            for try in $(seq 60); do apt-get update && break; [ "$try" -lt 60 ]; sleep 10; done
            apt-get -o DPkg::Lock::Timeout=600 install -y --no-install-recommends wireguard-tools
            apt-get -o DPkg::Lock::Timeout=600 install -y --install-recommends /var/cache/tern.deb
            rm /var/cache/tern.deb
          environment: {DEBIAN_FRONTEND: noninteractive}

    - name: Look for a running service
      ansible.builtin.command: systemctl is-active tern-{{ tern_role }}
      register: service
      changed_when: false
      failed_when: false

    # The tasks with a secret are kept out of all logs, so separate tasks show their errors.
    - name: Found or join the cluster as a master
      when: tern_role == 'master'
      ansible.builtin.command:
        cmd: "{{ tern_join }}"
        stdin: "{{ tern_secret }}"
      register: as_master
      changed_when: service.stdout != 'active'
      failed_when: false
      no_log: true

    - name: Check the masters
      when: tern_role == 'master' and as_master.rc != 0
      ansible.builtin.fail:
        msg: "{{ as_master.stderr }}"

    - name: Derive the workers' secret on a master
      when: tern_role == 'worker'
      delegate_to: "{{ groups.masters[0] }}"
      ansible.builtin.command:
        cmd: tern token secret --workers-of -
        stdin: "{{ tern_secret }}"
      register: worker_secret
      changed_when: false
      no_log: true

    - name: Join the cluster as a worker
      when: tern_role == 'worker'
      ansible.builtin.command:
        cmd: "{{ tern_join }}"
        stdin: "{{ worker_secret.stdout }}"
      register: as_worker
      changed_when: service.stdout != 'active'
      failed_when: false
      no_log: true

    - name: Check the workers
      when: tern_role == 'worker' and as_worker.rc != 0
      ansible.builtin.fail:
        msg: "{{ as_worker.stderr }}"
