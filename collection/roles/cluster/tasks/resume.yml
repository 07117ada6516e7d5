---
# Each of these tasks changes the facts, and therefore ends by computing the plan again.
- name: Resume or roll back an interrupted run
  ansible.builtin.include_tasks: recover_operations.yml
  when: __pve_plan.phase == 'recover_operations'

- name: Run the post-install script and update members that were offline
  ansible.builtin.include_tasks: prepare_nodes.yml
  when: __pve_plan.phase == 'prepare_nodes'

- name: Restore a quorum device that an interrupted run has removed
  ansible.builtin.include_tasks: restore_qdevice.yml
  when: __pve_plan.phase == 'restore_qdevice'
