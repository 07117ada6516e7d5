---
# Looks whether the nodes of the inventory can form a cluster, prepares them, forms it, and proves that it is healthy. Nothing on
# any node changes before all of them were checked and the plan has passed.
#   ansible-playbook -i hosts.ini sddc.pve.site [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Form a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Prepare the nodes and form the cluster
      ansible.builtin.import_role:
        name: sddc.pve.cluster
        # Its first step checks the variables.
        rolespec_validate: false
      vars:
        __pve_is_preparing: true
