---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true
    __pve_must_be_complete: "{{ __pve_shutdown_is_checked }}"

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_may_be_offline: true
    __pve_reason: All members would be powered off regardless, so run the playbook without --limit
  when: __pve_shutdown_is_checked

# An unreachable node stays in the play, so only a node that has reported an error is missing.
- name: Check that no node has failed
  ansible.builtin.assert:
    that: __pve_failed_hosts | length == 0
    fail_msg: >-
      nothing was changed, because {{ __pve_failed_hosts | join(', ') }} could not be inspected. Correct the error above, or shut the cluster
      down regardless with pve_shutdown_force=true
    quiet: true
  vars:
    __pve_failed_hosts: "{{ ansible_play_hosts_all | reject('in', ansible_play_hosts) | list }}"
  when: __pve_shutdown_is_checked
  run_once: true
  any_errors_fatal: true

- name: Prepare every member for the shutdown
  sddc.pve.pve_shutdown:
    cluster_name: "{{ cluster_name }}"
    state: ready
    force: "{{ not __pve_shutdown_is_checked }}"
  when: __pve_info.info.cluster | default(none) is mapping
  register: __pve_ready
  any_errors_fatal: true

- name: Show each member's status
  ansible.builtin.debug:
    msg: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_ready.msg')).values() | list }}"
  run_once: true
  when: ansible_check_mode or pve_shutdown_prepare | bool

- name: Shut down the cluster
  sddc.pve.pve_shutdown:
    cluster_name: "{{ cluster_name }}"
    state: "off"
    force: "{{ pve_shutdown_force }}"
    timeout: "{{ pve_shutdown_timeout }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member }}"
  register: __pve_shutdown
  run_once: true
  when: not pve_shutdown_prepare | bool
  any_errors_fatal: true

- name: Show the result
  ansible.builtin.debug:
    msg: "{{ __pve_shutdown.msg }}"
  run_once: true
  when: not pve_shutdown_prepare | bool
