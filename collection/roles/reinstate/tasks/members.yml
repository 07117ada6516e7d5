---
# Makes the nodes in __pve_reinstated members again, without starting any guests.
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_requested_names: "{{ __pve_reinstated }}"

- name: Recover from an interrupted run
  ansible.builtin.include_tasks: recover.yml
  when: not ansible_check_mode and __pve_reinstate_unfinished | length > 0

- name: Plan which nodes join
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: plan
    names: "{{ __pve_reinstate_names }}"
    gone: "{{ __pve_reinstate_gone | default([]) }}"
    nodes: "{{ __pve_nodes_with_info }}"
    forks: "{{ ansible_forks }}"
  delegate_to: "{{ __pve_best_member }}"
  register: __pve_reinstate_plan
  run_once: true
  any_errors_fatal: true

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ __pve_reinstate_plan.msg }}"
  run_once: true

- name: Check the QNetd host
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: host
  when: __pve_reinstate_plan.has_device

- name: Plan the import of the ZFS pools
  sddc.pve.pve_zfs: &import
    pool: "{{ item }}"
    state: imported
    encrypted: "{{ __pve_reinstate_plan.encrypted }}"
    # The node can join without its pool, and its guests then stay stopped.
    fail_on_refuse: false
    audit: "{{ pve_audit }}"
  loop: "{{ __pve_reinstate_plan.pools[__pve_name] | default([]) }}"
  check_mode: true
  register: __pve_reinstate_pools
  changed_when: ansible_check_mode and __pve_reinstate_pools.changed
  any_errors_fatal: true

- name: Check the replicas of the nodes' guests
  ansible.builtin.include_tasks: replicas.yml
  when: __pve_reinstate_plan.pools.values() | flatten | length > 0 and not __pve_reinstate_plan.is_restored

- name: Prevent the guests from starting
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: hold
  when: __pve_name in __pve_reinstate_names
  register: __pve_guest_hold
  any_errors_fatal: true

- name: Prevent HA from moving guests to the nodes too early
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: failback
    names: "{{ __pve_reinstate_plan.joins | list }}"
  delegate_to: "{{ __pve_best_member }}"
  when: __pve_reinstate_plan.joins | length > 0
  run_once: true
  any_errors_fatal: true

- name: Prepare the nodes
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
  when: __pve_reinstate_plan.joins | length > 0

- name: Import the ZFS pools
  sddc.pve.pve_zfs: *import
  loop: "{{ __pve_reinstate_pools.results | selectattr('did') | map(attribute='item') | list }}"
  when: not ansible_check_mode
  any_errors_fatal: true

- name: Join the nodes
  ansible.builtin.include_tasks: join.yml
  when: __pve_reinstate_plan.joins | length > 0 and not ansible_check_mode

- name: Revoke the root keys of the previous installations
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: revoke
    names: "{{ __pve_reinstate_names }}"
    gone: "{{ __pve_reinstate_gone | default([]) }}"
    known_keys: "{{ __pve_reinstate_plan.known_keys }}"
    root_keys: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_guest_hold.root_keys')).values() | flatten }}"
    audit: "{{ pve_audit }}"
  any_errors_fatal: true

- name: Set up the quorum device on the nodes
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
  vars:
    __pve_qdevice_is_step: true
  when: __pve_reinstate_plan.has_device and not ansible_check_mode
