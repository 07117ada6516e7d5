---
- name: Check that nodes are named
  ansible.builtin.assert:
    that: pve_leave_nodes | length > 0
    fail_msg: Name the nodes to remove, as in -e 'pve_remove=node4' (playbooks/remove.yml) or -e 'pve_rejoin=node4' (rejoin.yml)
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_off: true
    __pve_asked: "{{ pve_leave_nodes }}"
    # Of a node that is neither in the inventory nor on the list, something may be left.
    __pve_asked_may_be_gone: "{{ not pve_leave_reachable | bool }}"

- name: Check that a member can remove the nodes from the cluster
  ansible.builtin.assert:
    that: __pve_leave_members | length > 0
    fail_msg: >-
      no quorate member of {{ cluster_name }} other than {{ __pve_leavers | join(', ') }} can be reached: playbooks/recover.yml says what is
      wrong
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check that the nodes can be reached
  ansible.builtin.assert:
    that: __pve_leave_silent | length == 0
    fail_msg: "{{ __pve_leave_silent | join(', ') }} can't be reached, and nothing has changed"
    quiet: true
  when: pve_leave_reachable | bool
  run_once: true
  any_errors_fatal: true

- name: Check whether Ceph can do without the nodes that are gone
  sddc.pve.pve_ceph_leave: &forget
    cluster_name: "{{ cluster_name }}"
    lost: "{{ item }}"
    audit: "{{ pve_audit }}"
  check_mode: true
  changed_when: false
  loop: "{{ __pve_leave_forgotten }}"
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

- name: Check whether the nodes can be removed
  sddc.pve.pve_cluster_member:
    cluster_name: "{{ cluster_name }}"
    state: absent
    nodes: "{{ __pve_leave_asked }}"
    guests: "{{ pve_leave_guests }}"
    ignore: "{{ __pve_leave_accepted }}"
    # What the cluster has not noticed yet of a node that was just switched off is waited for.
    timeout: "{{ pve_leave_timeout }}"
  check_mode: true
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  register: __pve_leave_look
  changed_when: false
  failed_when:
    - __pve_leave_look.failed | default(false)
    - __pve_leave_look.refusals | default(['error']) | difference(__pve_leave_foreseen) | length > 0
  # All or none: nothing has changed yet.
  any_errors_fatal: true

- name: Report unknown node names
  ansible.builtin.debug:
    msg: "{{ __pve_leave_unknown }}"
  run_once: true
  when: __pve_leave_unknown | length > 0

- name: Check whether the nodes can be separated
  sddc.pve.pve_cluster_reset:
    confirm: "{{ cluster_name }}"
    scope: leaving
    guests: "{{ pve_leave_guests }}"
    ignore: "{{ __pve_leave_dependents }}"
  check_mode: true
  changed_when: false
  when:
    - __pve_name in __pve_leavers
    - __pve_info.info is defined
  any_errors_fatal: true

- name: Let the nodes leave, while high availability is disarmed
  block:
    - name: Disarm high availability
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        lifetime: "{{ [120 + 2 * pve_leave_timeout | int * __pve_leavers | length, 3600] | min }}"
        audit: "{{ pve_audit }}"
      delegate_to: "{{ __pve_leave_member_host }}"
      run_once: true
      when: __pve_leave_disarms
      any_errors_fatal: true

    - name: Let one node after the other leave
      ansible.builtin.include_tasks: node.yml
      loop: "{{ __pve_leavers }}"
      loop_control:
        loop_var: __pve_leaver
  always:
    # Also what an earlier run has left that was cut off.
    - name: Arm high availability again
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        state: absent
      delegate_to: "{{ __pve_leave_member_host }}"
      run_once: true
      when: pve_ha_disarm | bool

- name: Remove lost nodes from Ceph
  sddc.pve.pve_ceph_leave: *forget
  loop: "{{ __pve_leave_forgotten }}"
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

- name: Validate the remaining cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: "{{ __pve_upper_checks }}"
    nodes: "{{ __pve_leave_staying }}"
    timeout: "{{ pve_validate_timeout }}"
  when:
    - __pve_name in __pve_leave_members
    - not ansible_check_mode

- name: Validate the remaining cluster from members outside of --limit
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: "{{ __pve_upper_checks }}"
    nodes: "{{ __pve_leave_staying }}"
    timeout: "{{ pve_validate_timeout }}"
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_outside }}"
  when: not ansible_check_mode
  run_once: true
