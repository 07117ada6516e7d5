---
# Runs when an earlier run left a cluster creation or a join unfinished. Afterwards each node is either a member or able to join, and only
# then is it checked.
- name: Recover from an interrupted run
  block:
    - name: Disarm HA temporarily
      sddc.pve.pve_site:
        step: disarm
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.acts.disarm
      any_errors_fatal: true

    - name: Resume or roll back the interrupted cluster creation or join
      sddc.pve.pve_site:
        step: settle
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.acts.settle
  always:
    - name: Re-arm HA unless quorum depends on the next join
      sddc.pve.pve_site:
        step: arm
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.acts.disarm
      # The member keeps retrying, so HA is re-armed after the joins.
      ignore_errors: true # noqa: ignore-errors

- name: Recompute the plan
  ansible.builtin.include_tasks: main.yml
  vars:
    __pve_plans_again: true
