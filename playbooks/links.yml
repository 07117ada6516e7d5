---
# Makes corosync's links what the inventory says, while the cluster runs: adds, removes and moves them, and changes priorities.
#   ansible-playbook -i hosts.ini sddc.pve.links [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Change corosync's links of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.links
