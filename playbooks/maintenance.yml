---
# Takes a node out of service by migrating its guests away, so that it can be powered off. With pve_maintenance_state=absent, returns the
# node and its guests to service.
#   ansible-playbook -i hosts.ini sddc.pve.maintenance -e pve_maintenance=node3 [--check]
#   ansible-playbook -i hosts.ini sddc.pve.maintenance -e pve_maintenance=node3 -e pve_maintenance_state=absent
# If some guests cannot be migrated, the playbook lists them and changes nothing.
# To shut them down instead, add -e pve_maintenance_shutdown=101,102.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: maintenance

- name: Start or end maintenance on a Proxmox VE node
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.maintenance
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_maintenance]
          next: >-
            {{ 'To return the node to service, run sddc.pve.maintenance -e pve_maintenance=' ~ pve_maintenance ~ ' -e pve_maintenance_state=absent'
            if pve_maintenance_state == 'present' else '' }}
      run_once: true
