---
# Writes an encrypted archive of the cluster configuration to the current directory. Requires pve_archive_password.
#   ansible-playbook -i hosts.ini sddc.pve.backup [-e pve_archive_dir=/srv/archives]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Back up the configuration of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.backup
