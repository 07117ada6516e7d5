---
# Shuts down all guests and powers off all nodes.
- name: Shut the cluster down
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Prepare every member
      sddc.pve.pve_shutdown:
        cluster_name: "{{ cluster_name }}"
        state: ready
      any_errors_fatal: true

    - name: Shut the cluster down
      sddc.pve.pve_shutdown:
        cluster_name: "{{ cluster_name }}"
        state: "off"
      run_once: true
