---
# Makes the user that may admit nodes over ssh and do nothing else, or removes it:
#   ansible-playbook -i hosts.ini sddc.pve.cluster_admin [--check --diff]
#   ansible-playbook -i hosts.ini sddc.pve.cluster_admin -e pve_admin_state=absent
# Then: ansible-playbook -i hosts.ini sddc.pve.site -e pve_join_method=ssh -e pve_join_ssh_user=clusteradmin
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Create or remove the user that admits nodes
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.cluster_admin
