---
# Checks that the nodes in the inventory can form a cluster, prepares them, forms the cluster and verifies that it is healthy. No node is
# changed until all nodes have been checked and the plan is valid.
#   ansible-playbook -i hosts.ini sddc.pve.site [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: site

- name: Form a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Prepare the nodes and form the cluster
      ansible.builtin.import_role:
        name: sddc.pve.cluster
        # The role's first step validates the variables.
        rolespec_validate: false
      vars:
        __pve_is_preparing: true
