---
- name: Lock the members against other controllers
  sddc.pve.pve_node_lock:
    owner: "{{ __pve_leave_lock_owner }}"
    lifetime: 120
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_members }}"
  run_once: true
  any_errors_fatal: true
