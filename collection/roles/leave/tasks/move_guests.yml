---
- name: Give the guests their new replicas
  sddc.pve.pve_retire:
    step: replicate
    <<: &retire
      cluster_name: "{{ cluster_name }}"
      leave: "{{ __pve_leave_names }}"
      guests: "{{ __pve_leave_plan.moving }}"
      recovered: "{{ __pve_leave_replicas.targets | default({}) }}"
      ignore: "{{ __pve_leave_guest_ignores }}"
      audit: "{{ pve_audit }}"
      timeout: "{{ pve_maintenance_timeout }}"
  delegate_to: "{{ __pve_leave_member_host }}"
  when: __pve_leave_plan.moving | length > 0
  run_once: true
  any_errors_fatal: true

- name: Migrate the guests off the nodes
  sddc.pve.pve_retire:
    <<: *retire
    step: migrate
    moves: "{{ __pve_leave_guest_plan.moves }}"
  register: __pve_leave_migrated
  when: __pve_name in __pve_leave_guest_plan.moves | map(attribute='from')
  throttle: 1
  any_errors_fatal: true

- name: Show where the guests are
  ansible.builtin.debug:
    msg: "{{ __pve_leave_migrated.report }}"
  when: __pve_leave_migrated.report is defined

- name: Replace the replication jobs to the nodes
  sddc.pve.pve_retire:
    <<: *retire
    step: release
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

- name: Renew the locks
  ansible.builtin.import_tasks: lock.yml
