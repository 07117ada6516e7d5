---
# Applies the cluster-wide settings pve_migration_network, pve_notification_mail, pve_backup_storage and pve_api_address. Checks every node
# first, and changes nothing if a setting would not work. Safe to run repeatedly.
#   ansible-playbook -i hosts.ini sddc.pve.datacenter [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: datacenter

- name: Configure cluster-wide settings
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.datacenter
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_datacenter, sddc.pve.pve_api_address]
      run_once: true
