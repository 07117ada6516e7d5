---
# Runs when no node needs to join. A member that is healthy and needs no change validates the cluster in the same task.
- name: Set up missing prerequisites and validate the cluster
  sddc.pve.pve_site:
    step: maintain_member
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  register: __pve_validation_result
  any_errors_fatal: true

- name: Compare the members' views of the cluster
  sddc.pve.pve_site:
    step: compare_views
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    results_from: __pve_validation_result
  register: __pve_comparison
  any_errors_fatal: true
