---
- name: Replace a disk
  ansible.builtin.include_tasks: replace.yml
  when: (pve_zfs_replace or pve_zfs_new_disk) | length > 0

- name: Set up the pool
  ansible.builtin.include_tasks: set_up.yml
  when: __pve_zfs_sets_up
