---
# Runs when no node needs to join.
- name: Maintain and validate the existing cluster
  block:
    - name: Set up missing prerequisites and validate the cluster
      sddc.pve.pve_site:
        step: keep
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
        nodes: "{{ __pve_plan.nodes }}"
      register: __pve_step
      any_errors_fatal: true

    - name: Compare the members' views of the cluster
      sddc.pve.pve_site:
        step: compare
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
        after: __pve_step
      register: __pve_step
      any_errors_fatal: true

    - name: Repair remaining problems and verify that the cluster is healthy
      ansible.builtin.include_tasks: validate.yml
      when: not __pve_step.is_proven
  always:
    - name: Summarise the run
      ansible.builtin.import_tasks: summarise.yml
