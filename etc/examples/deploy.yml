# Restarts a systemd unit on one real server at a time, without losing requests. Add the tasks
# that install your release where marked below, then run it like this (see docs/deploy.md):
#
#   ansible-playbook -u root -i 192.0.2.11,192.0.2.12 deploy.yml -e director=web1 -e unit=shop
#
# Set director to either node of the pair, which needs a pair key. If your inventory uses host
# names, give each host a variable with the addresses that it has in haldir.toml, such as
# real_addresses="192.0.2.11 2001:db8::11".
#
# If a server fails, it stays drained, and the playbook stops without touching the rest.
- name: Deploy to the real servers
  hosts: all
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    addresses: "{{ real_addresses | default(inventory_hostname) }}"
  tasks:
    - name: Drain the server and wait for its connections to finish
      ansible.builtin.command: /usr/sbin/haldir drain {{ addresses }} --reason deployment
      delegate_to: "{{ director }}"

    # Add the tasks that install your release here.

    - name: Restart the application
      ansible.builtin.systemd:
        name: "{{ unit }}"
        state: restarted

    - name: Undrain the server and wait until it passes its checks
      ansible.builtin.command: /usr/sbin/haldir undrain {{ addresses }} --wait
      delegate_to: "{{ director }}"
