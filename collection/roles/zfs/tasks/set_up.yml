---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that the cluster is healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha, api-reachable, migration-login]
    timeout: 20
  any_errors_fatal: true

- name: Plan the pool and the storage on each node
  sddc.pve.pve_zfs:
    <<: &desired
      pool: "{{ pve_zfs_pool }}"
      inventory_disks: "{{ __pve_zfs_inventory_disks }}"
      hosts: "{{ __pve_host_of }}"
      raid: "{{ pve_zfs_raid | default(omit) }}"
      ashift: "{{ pve_zfs_ashift }}"
      storage: "{{ pve_zfs_storage | default(omit) }}"
      audit: "{{ pve_audit }}"
      timeout: "{{ pve_zfs_timeout }}"
    # A later task fails instead, after the available disks have been shown.
    fail_on_refuse: false
  check_mode: true
  register: __pve_zfs_plan
  changed_when: ansible_check_mode and __pve_zfs_plan.changed
  any_errors_fatal: true

- name: Show the plan and the available disks
  ansible.builtin.debug:
    msg: "{{ __pve_is_yaml | ternary(__pve_zfs_lines | join('\n'), __pve_zfs_lines) }}"
  run_once: true
  when: ansible_check_mode or not (__pve_zfs_nodes or __pve_zfs_refusals)

- name: Stop if the pool cannot be set up
  ansible.builtin.fail:
    msg: "{{ (['nothing was changed: the pool cannot be set up'] + __pve_zfs_refusals) | join('\n') }}"
  run_once: true
  when: __pve_zfs_refusals | length > 0
  any_errors_fatal: true

- name: Stop if no disks are specified
  ansible.builtin.fail:
    msg: "nothing was changed: no node has pool {{ pve_zfs_pool }}, and pve_zfs_disks is empty. Choose from the disks listed above"
  run_once: true
  when: __pve_zfs_nodes | length == 0 and not ansible_check_mode
  any_errors_fatal: true

- name: Set up the pool and the storage
  sddc.pve.pve_zfs: *desired
  when: __pve_zfs_plan.did | length > 0 and not ansible_check_mode
  # If two nodes see the same disk under different names, the second finds it in use.
  throttle: 1
  any_errors_fatal: true

- name: Verify that each node can use its storages
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: the pool is set up, but the cluster has other problems
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha, api-reachable, migration-login]
    check_storages: true
    timeout: 20
  when: __pve_zfs_plan.did | length > 0 and not ansible_check_mode
