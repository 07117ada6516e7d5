---
# A quorum device is configured for the current set of nodes, so it must be removed before another node joins.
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
