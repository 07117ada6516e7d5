---
# Runs when an earlier run removed the quorum device for a join, and was interrupted before it restored the device.
- name: Restore the quorum device if the cluster needs one
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: resume

- name: Recompute the plan
  ansible.builtin.include_tasks: plan.yml
  vars:
    __pve_is_replanning: true
