---
- name: Restore the quorum device if the cluster needs one
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: resume

- name: Recompute the plan
  ansible.builtin.include_tasks: main.yml
  vars:
    __pve_plans_again: true
  when: __pve_plan.phase == 'device'
