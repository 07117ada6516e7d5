---
# Runs when an earlier run left a cluster creation or a join unfinished. Afterwards each node is either a member or able to join, and only
# then is it checked.
- name: Recover from an interrupted run
  block:
    - name: Disarm HA temporarily
      sddc.pve.pve_site:
        step: disarm_ha
        plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.hosts_by_step.disarm_ha
      any_errors_fatal: true

    - name: Resume or roll back the interrupted cluster creation or join
      sddc.pve.pve_site:
        step: recover_operation
        plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.hosts_by_step.recover_operation
  always:
    - name: Re-arm HA unless quorum depends on the next join
      sddc.pve.pve_site:
        step: arm_ha
        plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.hosts_by_step.disarm_ha
      # The member keeps retrying, so HA is re-armed after the joins.
      ignore_errors: true # noqa: ignore-errors

- name: Recompute the plan
  ansible.builtin.include_tasks: plan.yml
  vars:
    __pve_is_replanning: true
