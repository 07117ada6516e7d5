---
# Sets what belongs to the whole cluster: pve_migration_network, pve_notification_mail, pve_backup_storage and pve_api_address. Looks at
# every node first, and changes nothing where a setting would not work. Run it again at any time.
#   ansible-playbook -i hosts.ini sddc.pve.datacenter [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Change the settings of the whole cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.datacenter
