---
- name: Restore the quorum device if the cluster needs one
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: resume

- name: Recompute the plan
  ansible.builtin.include_tasks: main.yml
  vars:
    __pve_is_replanning: true
  when: __pve_plan.phase == 'restore_qdevice'
