---
# The nodes of __pve_reinstated become members again, and start no guest.
- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_asked: "{{ __pve_reinstated }}"

- name: Settle what an earlier run has begun
  ansible.builtin.include_tasks: settle.yml
  when: not ansible_check_mode and __pve_reinstate_unended | length > 0

- name: Plan who joins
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

- name: Hold the guests
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: hold
  when: __pve_name in __pve_reinstate_names
  register: __pve_held
  any_errors_fatal: true

- name: Keep HA from moving guests to the nodes too early
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: failback
    names: "{{ __pve_reinstate_plan.joins | list }}"
  delegate_to: "{{ __pve_best_member }}"
  when: __pve_reinstate_plan.joins | length > 0
  run_once: true
  any_errors_fatal: true

- name: Join the nodes
  ansible.builtin.include_tasks: join.yml
  when: __pve_reinstate_plan.joins | length > 0 and not ansible_check_mode

- name: Revoke root's keys of the former installations
  sddc.pve.pve_reinstate:
    cluster_name: "{{ cluster_name }}"
    step: revoke
    names: "{{ __pve_reinstate_names }}"
    gone: "{{ __pve_reinstate_gone | default([]) }}"
    known_keys: "{{ __pve_reinstate_plan.known_keys }}"
    root_keys: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_held.root_keys')).values() | flatten }}"
    audit: "{{ pve_audit }}"
  any_errors_fatal: true

- name: Give the nodes their part of the quorum device
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
  when: __pve_reinstate_plan.has_device and not ansible_check_mode
