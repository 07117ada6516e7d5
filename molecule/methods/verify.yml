---
- name: Verify the cluster
  ansible.builtin.import_playbook: ../default/verify.yml

# Uses only system tools, and none of this collection's modules.
- name: Verify that no credentials are left behind
  hosts: proxmox_nodes
  gather_facts: false
  any_errors_fatal: true
  vars:
    # The method recorded in the audit log of a joined node. `auto` is recorded as `expect`, because its temporary password is typed at a
    # terminal.
    logged_method: "{{ 'expect' if pve_join_method == 'auto' else pve_join_method }}"
  tasks:
    - name: Compare the password entries with the saved copy
      ansible.builtin.command: diff /root/before/shadow /etc/shadow
      register: shadow
      changed_when: false
      failed_when: false
      no_log: true

    - name: Search for leftover credential files, keys, units and processes
      ansible.builtin.script: left.sh
      register: left
      changed_when: false

    - name: Read the join method from the audit log
      ansible.builtin.command: grep -c '"operation":"join","method":"{{ logged_method }}".*"result":"succeeded"' /var/log/pve-cluster-audit.jsonl
      register: joined
      changed_when: false
      failed_when: false

    - name: Check that there are no leftovers and that the node joined with the requested method
      ansible.builtin.assert:
        that:
          - shadow.rc == 0
          - left.stdout_lines == []
          - joined.stdout | int == (0 if inventory_hostname == groups['proxmox_nodes'][0] else 1)
        fail_msg: "{{ left.stdout_lines + [joined.stdout, 'shadow: ' ~ shadow.rc] }}"
        quiet: true
