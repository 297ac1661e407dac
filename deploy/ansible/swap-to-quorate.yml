# Replaces Debian's etcd by Quorate on all members: see docs/ETCD.md. Do not add `serial`, because
# a member becomes healthy only after every voter has restarted.
- name: Replace etcd by Quorate
  hosts: etcd
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    etcd_data_dir: /var/lib/etcd/default
    etcd_backup: /var/backups/etcd-before-quorate.db
    # How etcdctl reaches the local member, such as ETCDCTL_USER or ETCDCTL_CACERT.
    etcdctl_env: {}
    etcdctl_script: /run/quorate-swap-etcdctl
    etcdctl: sh {{ etcdctl_script | quote }}
  tasks:
    - name: Look for etcd's data
      ansible.builtin.stat:
        path: "{{ etcd_data_dir }}/member/snap"
      register: snap
      failed_when: not snap.stat.exists

    # The module `stat` would fail where member/snap is a file, as Quorate 0.12.0 left it.
    - name: Check whether etcd's database is still in place
      ansible.builtin.command: test -f {{ (etcd_data_dir ~ '/member/snap/db') | quote }}
      register: database
      changed_when: false
      failed_when: database.rc > 1
      check_mode: false

    - name: Skip members that are already swapped
      ansible.builtin.meta: end_host
      when: database.rc != 0

    # Ansible's `environment` would show a password in `ps`, in sudo's log and with -vvv.
    - name: Store the variables of etcdctl
      ansible.builtin.copy:
        dest: "{{ etcdctl_script }}"
        mode: "0600"
        content: |
          {% for name, value in etcdctl_env.items() %}
          export {{ name }}={{ value | string | quote }}
          {% endfor %}
          exec etcdctl "$@"
      no_log: true
      diff: false

    - name: Check that the member is healthy
      ansible.builtin.command: "{{ etcdctl }} endpoint health"
      changed_when: false

    - name: Check that the play covers all members
      ansible.builtin.command: "{{ etcdctl }} member list"
      register: members
      changed_when: false
      failed_when: members.stdout_lines | length != ansible_play_batch | length

    - name: Copy the packages
      ansible.builtin.copy:
        src: "{{ item.value }}"
        dest: /var/cache/{{ item.key }}.deb
        mode: "0644"
      with_dict:
        quorate: "{{ quorate_deb }}"
        quorate-etcd: "{{ quorate_etcd_deb }}"

    - name: Install the quorate command
      ansible.builtin.apt:
        deb: /var/cache/quorate.deb

    - name: Take a backup
      ansible.builtin.command: "{{ etcdctl }} snapshot save {{ etcd_backup | quote }}"

    - name: Check that the data converts
      ansible.builtin.command: quorate inspect {{ etcd_backup | quote }}
      changed_when: false

    - name: Install Quorate as etcd
      ansible.builtin.apt:
        deb: /var/cache/quorate-etcd.deb

    - name: Check that no later drop-in sets MemoryDenyWriteExecute, under which Quorate aborts
      ansible.builtin.command: systemctl show etcd -p MemoryDenyWriteExecute
      register: unit
      changed_when: false
      failed_when: unit.stdout != "MemoryDenyWriteExecute=no"

    - name: Restart all members, without waiting for health
      ansible.builtin.systemd:
        name: etcd
        state: restarted
        no_block: true

    - name: Wait until Quorate has taken over the data
      ansible.builtin.wait_for:
        path: "{{ etcd_data_dir }}/member/quorate/identity.json"
        timeout: 600
        msg: The swap is unfinished. journalctl -u etcd names the next step.

    - name: Wait until the member is healthy
      ansible.builtin.command: "{{ etcdctl }} endpoint health"
      register: health
      until: health.rc == 0
      retries: 60
      delay: 2
      changed_when: false

    # A block with `always` would disable any_errors_fatal in Ansible 2.14.
    - name: Remove the variables of etcdctl
      ansible.builtin.file:
        path: "{{ etcdctl_script }}"
        state: absent
