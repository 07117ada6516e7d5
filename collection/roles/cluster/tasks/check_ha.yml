---
# Runs if nodes join a cluster that has HA resources. A pair gets the quorum device that the inventory names, because the failure of one
# node would otherwise make HA reset the other.
- name: Check the QNetd host that the pair needs
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: host
  when: __pve_adds_qdevice

- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change: "{{ __pve_plan.change | combine({'has_quorum_device': true} if __pve_adds_qdevice else {}) }}"
    __pve_staying_member: "{{ __pve_plan.primary_host }}"
