---
- name: Renew the claim
  ansible.builtin.include_tasks: renew.yml
  when: not ansible_check_mode

- name: Prepare corosync.conf for pvecm add
  ansible.builtin.include_tasks: prepare.yml
  when:
    - pve_join_method in ['api', 'expect', 'ticket', 'auto']
    - __pve_plan.outgrown | length > 0

- name: Join the nodes of a wave together, or one at a time once a join has failed
  ansible.builtin.include_tasks: "join_{{ __pve_join_tasks[pve_join_method] | default('credential') }}.yml"
  # A wave is as large as the members before it allow, and now there are fewer of them.
  loop: "{{ __pve_planned_wave | batch(1 if __pve_failed_joins else __pve_planned_wave | length) }}"
  loop_control:
    loop_var: __pve_wave
  vars:
    # Methods other than brokered get waves of one.
    __pve_joiner: "{{ __pve_wave | first }}"
