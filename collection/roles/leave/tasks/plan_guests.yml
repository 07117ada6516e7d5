---
- name: Check whether the guests and replicas can be moved
  sddc.pve.pve_retire:
    cluster_name: "{{ cluster_name }}"
    step: plan
    leave: "{{ __pve_leave_names }}"
    guests: "{{ __pve_leave_plan.moving }}"
    recovered: "{{ __pve_leave_replicas.targets | default({}) }}"
    nodes: "{{ __pve_nodes_with_capacity if __pve_leave_plan.moving else [] }}"
    ignore: "{{ __pve_leave_guest_ignores }}"
  check_mode: true
  changed_when: ansible_check_mode and __pve_leave_guest_plan.changed
  delegate_to: "{{ __pve_leave_member_host }}"
  register: __pve_leave_guest_plan
  run_once: true
  any_errors_fatal: true

- name: Show what happens to the guests and replicas
  ansible.builtin.debug:
    msg: "{{ __pve_leave_guest_plan.report }}"
  when: __pve_leave_guest_plan.report | length > 0
  run_once: true
