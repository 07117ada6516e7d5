---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true
    __pve_requested_names: "{{ __pve_gone }}"
    __pve_requested_may_be_gone: true

- name: Recover without the permanently lost members
  ansible.builtin.include_tasks: gone.yml
  when: __pve_gone | length > 0

- name: Diagnose and repair the cluster
  ansible.builtin.import_tasks: diagnose.yml
  when: __pve_gone | length == 0
