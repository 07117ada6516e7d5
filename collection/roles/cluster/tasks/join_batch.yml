---
# The size of a batch depends on the number of existing members. After a failed join, there are fewer members than planned.
- name: Join the batch concurrently, or one node at a time after a failed join
  ansible.builtin.include_tasks: join.yml
  loop: "{{ __pve_planned_batch | batch(1 if __pve_plan.has_failed_join else __pve_planned_batch | length) }}"
  loop_control:
    loop_var: __pve_batch
