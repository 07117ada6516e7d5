---
# Gives each node a ZFS pool of the same name, and adds the storage for those nodes. An existing pool is used as it is. --check shows the plan
# and the usable disks of each node, which you can list in pve_zfs_disks in the inventory.
#   ansible-playbook -i hosts.ini sddc.pve.zfs [--check]
# With pve_zfs_replace, replaces a disk of any pool instead. Without the new disk, --check lists the disks that could be used.
#   ansible-playbook -i hosts.ini sddc.pve.zfs -e pve_zfs_replace=NODE:DISK -e pve_zfs_new_disk=PATH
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
          modules: [sddc.pve.pve_zfs, sddc.pve.pve_zfs_replace]
          state: "{{ 'no node has pool ' ~ pve_zfs_pool ~ ': list the disks in pve_zfs_disks' if __pve_zfs_sets_up and not __pve_zfs_nodes else '' }}"
          next: "{{ [__pve_zfs_next, __pve_zfs_inclusion] | select | join(' ') }}"
      vars:
        __pve_zfs_left_out: "{{ __pve_zfs_plans | rejectattr('has_pool') | map(attribute='msg') | join('; ') if __pve_zfs_sets_up else '' }}"
        __pve_zfs_next: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_zfs_replaced.next')).values() | flatten | join(' ') }}"
        __pve_zfs_inclusion: "{{ __pve_zfs_left_out ~ '. To include a node, list its disks in pve_zfs_disks.' if __pve_zfs_left_out else '' }}"
      run_once: true
