---
# Gives each node a ZFS pool of the same name, and adds the storage for those nodes. An existing pool is used as it is. --check shows the plan
# and the usable disks of each node, which you can list in pve_zfs_disks in the inventory.
#   ansible-playbook -i hosts.ini sddc.pve.zfs [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: zfs

- name: Set up ZFS
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.zfs
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_zfs]
          state: "{{ '' if __pve_zfs_nodes else 'no node has pool ' ~ pve_zfs_pool ~ ': list the disks in pve_zfs_disks' }}"
          next: "{{ __pve_zfs_left_out | join('; ') ~ '. To include a node, list its disks in pve_zfs_disks.' if __pve_zfs_left_out else '' }}"
      vars:
        __pve_zfs_left_out: "{{ __pve_zfs_plans | rejectattr('has_pool') | map(attribute='msg') | list }}"
      run_once: true
