# Installs haldir and the pair key on a pair, one machine after the other. Run it again for
# the next version, after a change of the configuration, or after an error.
# The playbook, the package and the configuration are in one directory.
#
#   ansible-playbook -u root -i web1,web2 playbook.yml -e package=haldir_0.11.0_amd64.deb -e config=production-pair.toml -e sandbox=yes
#
# config is one file for both machines. Its priorities have their host names.
# sandbox=yes restricts haldir from its next start on; see docs/security.md#least-privilege.
# The proxy and the firewall are yours to set up, as in docs/production.md.
- name: Install haldir
  hosts: all
  become: true
  serial: 1
  tasks:
    - name: Copy the package and the configuration
      ansible.builtin.copy:
        src: "{{ item }}"
        dest: /var/cache/
        mode: preserve
      loop: ["{{ package }}", "{{ config }}"]

    - name: Install the package on Debian or Ubuntu
      ansible.builtin.apt:
        deb: "/var/cache/{{ package | basename }}"
      when: ansible_facts.os_family == "Debian"

    - name: Install the package on Red Hat
      ansible.builtin.dnf:
        name: "/var/cache/{{ package | basename }}"
        disable_gpg_check: true
      when: ansible_facts.os_family == "RedHat"

    - name: Look for the pair key, plain or encrypted
      ansible.builtin.find:
        paths: /etc/haldir
        patterns: [pair.key, pair.key.cred]
        file_type: any
      register: own_keys

    # If a machine is unreachable, this fails: a second key would make two masters.
    - name: Give this machine the pair key
      when: own_keys.matched == 0
      block:
        - name: Read the pair key from the other machines
          ansible.builtin.shell: test ! -e /etc/haldir/pair.key || cat /etc/haldir/pair.key
          delegate_to: "{{ item }}"
          loop: "{{ groups.all | difference([inventory_hostname]) }}"
          register: other_keys
          changed_when: false
          no_log: true

        - name: Make a pair key, in case no machine has one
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

    - name: Check the configuration on this machine
      ansible.builtin.command: /usr/sbin/haldir check --director --as haldir.toml /var/cache/{{ config | basename }}
      register: check
      changed_when: false
      failed_when: false

    - name: Stop if this machine cannot run with it
      ansible.builtin.assert:
        that: check.rc == 0
        success_msg: "{{ check.stdout_lines | select('match', 'warning: ') | list or 'no warnings' }}"
        fail_msg: "{{ check.stderr_lines }}"

    - name: Write the configuration
      ansible.builtin.copy:
        src: "/var/cache/{{ config | basename }}"
        remote_src: true
        dest: /etc/haldir/haldir.toml
        mode: preserve

    - name: Put haldir into its sandbox
      ansible.builtin.command:
        cmd: cp -rs /usr/share/haldir/haldir.service.d /etc/systemd/system/
        creates: /etc/systemd/system/haldir.service.d/hardening.conf
      when: sandbox | default(false) | bool

    - name: Start haldir, now and at each boot
      ansible.builtin.systemd:
        name: haldir
        daemon_reload: true
        state: started
        enabled: true

    - name: Apply the configuration
      ansible.builtin.command: /usr/sbin/haldir reload
      register: reload
      changed_when: "'no difference' not in reload.stdout"

- name: Wait until one machine serves and the other can take over
  hosts: all
  become: true
  tasks:
    - name: Ask for the status until all is well, for up to a minute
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
