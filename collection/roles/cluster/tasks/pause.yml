---
# The first wave of a cluster that has a quorum device: its votes are for the nodes that it was set up with.
- name: Check the QNetd host, which the device needs again afterwards
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: host
  when: __pve_plan.device == 'returns'

- name: Disarm high availability meanwhile
  sddc.pve.pve_site:
    step: disarm
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
  when: inventory_hostname in __pve_plan.acts.disarm
  any_errors_fatal: true

- name: Take the quorum device out
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: pause

- name: Join the first nodes
  ansible.builtin.import_tasks: join.yml
