---
- name: Set up missing prerequisites
  sddc.pve.pve_site:
    step: prepare_node
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.prepare_node
  register: __pve_prepare_result
  any_errors_fatal: true
