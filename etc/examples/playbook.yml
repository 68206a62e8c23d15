# Installs haldir on a pair, one machine after the other. Run it again for the next
# version, after a change of the configuration, or after an error.
# All three files are in one folder.
#
#   ansible-playbook -i web1,web2 playbook.yml -e package=haldir_0.6.0_amd64.deb -e config=proxy-pair.toml
#
# config is one file for both machines. Its priorities have their host names.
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

    - name: Check the configuration on this machine
      ansible.builtin.command: /usr/sbin/haldir check --director --as haldir.toml /var/cache/{{ config | basename }}
      register: check
      changed_when: false
      failed_when: false

    - name: Stop if this machine cannot run with it
      ansible.builtin.assert:
        that: check.rc == 0
        fail_msg: "{{ check.stderr_lines }}"

    - name: Write the configuration
      ansible.builtin.copy:
        src: "/var/cache/{{ config | basename }}"
        remote_src: true
        dest: /etc/haldir/haldir.toml
        mode: preserve

    - name: Start haldir, now and at each boot
      ansible.builtin.service:
        name: haldir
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
