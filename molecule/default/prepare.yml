---
- name: Check that the nodes are not in a cluster
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Look for cluster configuration files
      ansible.builtin.stat:
        path: "{{ item }}"
      loop: [/etc/pve/corosync.conf, /etc/corosync/corosync.conf, /etc/corosync/authkey]
      register: remains

    - name: Check that no cluster configuration exists
      ansible.builtin.assert:
        that: remains.results | selectattr('stat.exists') | length == 0
        quiet: true
