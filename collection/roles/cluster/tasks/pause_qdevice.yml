---
# Joins the first batch to a cluster that has a quorum device. The device is removed first, because it is configured for the current set of
# nodes.
- name: Check the QNetd host that is needed to restore the quorum device
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: host
  when: __pve_plan.qdevice_outcome == 'returns'

- name: Disarm HA temporarily
  sddc.pve.pve_site:
    step: disarm_ha
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.disarm_ha
  any_errors_fatal: true

- name: Remove the quorum device temporarily
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: pause

- name: Join the first batch of nodes
  ansible.builtin.import_tasks: join.yml
