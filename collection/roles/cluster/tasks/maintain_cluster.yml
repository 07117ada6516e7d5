---
# Runs when no node needs to join.
- name: Maintain and validate the existing cluster
  block:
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
      register: __pve_step_result
      any_errors_fatal: true

    - name: Repair remaining problems and verify that the cluster is healthy
      ansible.builtin.include_tasks: validate.yml
      when: not __pve_step_result.has_all_views
  always:
    - name: Summarise the run
      ansible.builtin.import_tasks: summarise.yml
