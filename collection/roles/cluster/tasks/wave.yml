---
# A wave is as large as the members before it allow, and after a failed join there are fewer of them.
- name: Join the nodes of a wave together, or one at a time once a join has failed
  ansible.builtin.include_tasks: renew.yml
  loop: "{{ __pve_wave | batch(1 if __pve_plan.has_failed_join else __pve_wave | length) }}"
  loop_control:
    loop_var: __pve_part_of_wave
