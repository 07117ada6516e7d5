---
# Gives Ansible, OpenTofu or Packer a login with no more rights than pve_access_logins names. Writes each secret and the cluster's
# authority to files of the controller, and shows what to paste. Run it again at any time.
#   ansible-playbook -i hosts.ini sddc.pve.access [--check --diff]
#   ansible-playbook -i hosts.ini sddc.pve.access -e pve_access_rotate=ansible
#   ansible-playbook -i hosts.ini sddc.pve.access -e pve_access_revoke=ansible
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Make logins for tools
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.access
