# Restarts a unit on one real server after the other, without losing a request. See docs/deploy.md.
#
#   ansible-playbook -u root -i 192.0.2.11,192.0.2.12 deploy.yml -e director=web1 -e unit=shop
#
# director is either node of a pair that has a pair key.
# If your inventory has names, give each host its addresses in haldir.toml: real_addresses="192.0.2.11 2001:db8::11".
# A server that fails stays drained, and the playbook leaves the others alone.
- name: Deploy to the real servers
  hosts: all
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    addresses: "{{ real_addresses | default(inventory_hostname) }}"
  tasks:
    - name: Take the server out, and let its connections finish
      ansible.builtin.command: /usr/sbin/haldir drain {{ addresses }} --reason deployment
      delegate_to: "{{ director }}"

    # Add the tasks that install your release here.

    - name: Restart the application
      ansible.builtin.systemd:
        name: "{{ unit }}"
        state: restarted

    - name: Wait until the server passes its checks, and gets clients again
      ansible.builtin.command: /usr/sbin/haldir undrain {{ addresses }} --wait
      delegate_to: "{{ director }}"
