---
# Updates the packages on all nodes, one node at a time. Each node is taken out of service, updated, rebooted if necessary and returned to
# service, and the whole cluster is validated before the next node starts. Stops at the first problem. Running it again resumes from there.
#   ansible-playbook -i hosts.ini sddc.pve.update --check      # shows what would be updated and rebooted
#   ansible-playbook -i hosts.ini sddc.pve.update
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Update the nodes of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.update
