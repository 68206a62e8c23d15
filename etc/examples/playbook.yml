# Installs haldir, your config and the pair key on both nodes, one at a time. Run it again to
# upgrade, to apply a config change, or to retry after an error. It doesn't set up the proxy or
# the firewall, which docs/production.md covers.
#
# Put the package and your config in the same directory as this playbook, then run:
#
#   ansible-playbook -u root -i web1,web2 playbook.yml -e package=haldir_0.14.0_amd64.deb -e config=production-pair.toml -e sandbox=yes
#
# Both nodes get the same config, so its priority setting must list both host names.
# sandbox=yes turns on the sandbox the next time haldir starts (see docs/security.md#least-privilege).
- name: Install haldir
  hosts: all
  become: true
  serial: 1
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ package }}"
        dest: /var/cache/
        mode: "0644"

    # The config may contain passwords and webhook URLs, so only root may read it or this copy.
    - name: Copy the config
      ansible.builtin.copy:
        src: "{{ config }}"
        dest: /var/cache/
        mode: "0600"

    - name: Install the package on Debian or Ubuntu
      ansible.builtin.apt:
        deb: "/var/cache/{{ package | basename }}"
      when: ansible_facts.os_family == "Debian"

    - name: Install the package on Red Hat
      ansible.builtin.dnf:
        name: "/var/cache/{{ package | basename }}"
        disable_gpg_check: true
      when: ansible_facts.os_family == "RedHat"

    - name: Look for a plain or encrypted pair key
      ansible.builtin.find:
        paths: /etc/haldir
        patterns: [pair.key, pair.key.cred]
        file_type: any
      register: own_keys

    # This fails if another node is unreachable, because generating a second key would lead to two masters.
    - name: Install the pair key
      when: own_keys.matched == 0
      block:
        - name: Read the pair key from the other nodes
          ansible.builtin.shell: test ! -e /etc/haldir/pair.key || cat /etc/haldir/pair.key
          delegate_to: "{{ item }}"
          loop: "{{ groups.all | difference([inventory_hostname]) }}"
          register: other_keys
          changed_when: false
          no_log: true

        - name: Generate a pair key in case no node has one
          ansible.builtin.command: /usr/sbin/haldir pair key
          register: new_key
          changed_when: false
          no_log: true

        - name: Write the pair key
          ansible.builtin.copy:
            content: "{{ (other_keys.results + [new_key]) | map(attribute='stdout') | select | first }}\n"
            dest: /etc/haldir/pair.key
            mode: "0600"
          no_log: true

    - name: Check the config on this node
      ansible.builtin.command: /usr/sbin/haldir check --director --as haldir.toml /var/cache/{{ config | basename }}
      register: check
      changed_when: false
      failed_when: false

    - name: Stop if the check failed
      ansible.builtin.assert:
        that: check.rc == 0
        success_msg: "{{ check.stdout_lines | select('match', 'warning: ') | list or 'no warnings' }}"
        fail_msg: "{{ check.stderr_lines }}"

    - name: Install the config
      ansible.builtin.copy:
        src: "/var/cache/{{ config | basename }}"
        remote_src: true
        dest: /etc/haldir/haldir.toml
        mode: "0600"

    - name: Enable the sandbox
      ansible.builtin.command:
        cmd: cp -rs /usr/share/haldir/haldir.service.d /etc/systemd/system/
        creates: /etc/systemd/system/haldir.service.d/hardening.conf
      when: sandbox | default(false) | bool

    - name: Enable and start haldir
      ansible.builtin.systemd:
        name: haldir
        daemon_reload: true
        state: started
        enabled: true

    - name: Reload the config
      ansible.builtin.command: /usr/sbin/haldir reload
      register: reload
      changed_when: "'no difference' not in reload.stdout"

- name: Wait until one node is serving and the other can take over
  hosts: all
  become: true
  tasks:
    - name: Wait up to a minute for a healthy status
      ansible.builtin.shell: |
        timeout 60 sh -c 'until /usr/sbin/haldir status --check; do sleep 1; done' >/dev/null
        /usr/sbin/haldir status --check
      register: status
      changed_when: false
      failed_when: false

    - name: Show the status
      ansible.builtin.assert:
        that: status.rc == 0
        success_msg: "{{ status.stdout }}"
        fail_msg: "{{ status.stdout_lines }}"
