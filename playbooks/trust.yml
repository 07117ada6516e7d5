---
# Repairs the trust between cluster members, for example after a node was reinstalled and joined again. Fixes wrong host keys in known_hosts
# files, root's shared keys, and certificates that are missing, expired or not issued by the cluster's CA.
#   ansible-playbook -i hosts.ini sddc.pve.trust [--check --diff] [-e pve_trust_renew_days=90]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: trust

- name: Repair the host keys and certificates of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Gather node facts
      sddc.pve.pve_cluster_info:
      register: __pve_info

    - name: Complete the inventory with the node facts
      ansible.builtin.include_role:
        name: sddc.pve.inventory
        tasks_from: read

    - name: Repair the members' host keys, root keys and certificates
      ansible.builtin.include_role:
        name: sddc.pve.cluster
        tasks_from: trust
      # Members do not trust a node outside the cluster. Use site.yml to join such a node.
      when: __pve_info.info.cluster is not none

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_cluster_trust]
      run_once: true
