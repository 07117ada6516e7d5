---
# Adds link 1, on the address in each host's pve_link1. HA must not be armed.
- name: Add a second link
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Describe each member
      ansible.builtin.set_fact:
        member:
          host: "{{ inventory_hostname }}"
          links: [{number: 1, address: "{{ pve_link1 }}"}]

    - name: Add a second link
      sddc.pve.pve_cluster_links:
        cluster_name: "{{ cluster_name }}"
        hosts: "{{ ansible_play_hosts | map('extract', hostvars, 'member') | list }}"
      run_once: true
