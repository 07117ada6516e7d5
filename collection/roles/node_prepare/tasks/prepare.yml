---
- name: Set up missing prerequisites
  sddc.pve.pve_site:
    step: prepare
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  when: inventory_hostname in __pve_plan.acts.prepare
  register: __pve_prepared
  any_errors_fatal: true
