---
- name: Set the quorum device up again where the nodes need one
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: resume

- name: Plan again
  ansible.builtin.include_tasks: main.yml
  vars:
    __pve_plans_again: true
  when: __pve_plan.phase == 'device'
