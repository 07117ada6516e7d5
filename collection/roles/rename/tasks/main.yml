---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: Every member must learn the new names

- name: Plan the change, and search for the old names
  sddc.pve.pve_rename:
    cluster_name: "{{ cluster_name }}"
    step: inspect
    hosts: "{{ __pve_hosts }}"
    names: "{{ groups[pve_group] | sddc.pve.collect(hostvars, 'pve_new_name') }}"
  when: inventory_hostname in __pve_rename_members + [__pve_rename_host]
  register: __pve_renaming
  any_errors_fatal: true

# Any problem would make the validation fail afterwards. An interrupted change has such problems, and is completed regardless.
- name: Check that the cluster is healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    timeout: 15
  when: __pve_renaming.is_due | default(false) and not __pve_renaming.is_resuming
  any_errors_fatal: true

- name: Rename the members
  ansible.builtin.include_tasks: rename.yml
  when: __pve_renaming.is_due | default(false) and not ansible_check_mode

- name: Show what to change afterwards
  ansible.builtin.debug:
    msg: "{{ lookup('sddc.pve.copyable', __pve_renaming.advice) }}"
  when: inventory_hostname == __pve_rename_host
