---
# Repairs what the members of the cluster trust each other by, as after a node was reinstalled and has joined again: wrong host
# keys in lists of known hosts, root's shared keys, certificates that are missing, have expired or are not of the cluster.
#   ansible-playbook -i hosts.ini sddc.pve.trust [--check --diff] [-e pve_trust_renew_days=90]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Repair host keys and certificates of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Gather the facts of the nodes
      sddc.pve.pve_cluster_info:
      register: __pve_info

    - name: Complete the inventory with the facts of the nodes
      ansible.builtin.include_role:
        name: sddc.pve.inventory
        tasks_from: read

    - name: Repair host keys, root's keys and certificates of the members
      ansible.builtin.include_role:
        name: sddc.pve.cluster
        tasks_from: trust
      # A node that is not in a cluster is trusted by nobody: site.yml lets it join.
      when: __pve_info.info.cluster is not none
