---
- name: Find the newest replicas of the guests without HA
  sddc.pve.pve_failover:
    nodes: "{{ __pve_reinstate_names }}"
    guests: "{{ pve_failover_guests }}"
    during: reinstate
  check_mode: true
  changed_when: ansible_check_mode and __pve_reinstate_replicas.changed
  delegate_to: "{{ __pve_best_member }}"
  register: __pve_reinstate_replicas
  run_once: true
  any_errors_fatal: true

- name: Show the replicas that can replace lost disks
  ansible.builtin.debug:
    msg: "{{ __pve_reinstate_replicas.replicas }}"
  when: __pve_reinstate_replicas.replicas | length > 0
  run_once: true
