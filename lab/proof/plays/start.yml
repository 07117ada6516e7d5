---
# Waits for the nodes to boot, and for the guests that were running before the shutdown.
- name: Start the guests
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Wait until the nodes have booted
      ansible.builtin.wait_for_connection:

    - name: Start the guests on every member, however few forks Ansible has
      sddc.pve.pve_start:
        cluster_name: "{{ cluster_name }}"
        wait: false

    - name: Wait until the guests are running
      sddc.pve.pve_start:
        cluster_name: "{{ cluster_name }}"
