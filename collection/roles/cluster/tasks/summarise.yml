---
# This is a separate task, because a member cannot tell whether the other members passed their checks.
- name: Summarise the run
  sddc.pve.pve_site:
    step: summarise_run
    # If planning failed, the result has no `full_plan`, so the earlier plan is used.
    plan: "{{ __pve_plan.full_plan | default(__pve_checked_plan.full_plan) }}"
    results_from: [__pve_validation_result, __pve_step_result]
  # Any host that has not failed is a member.
  delegate_to: "{{ ansible_play_hosts | first | default(inventory_hostname) }}"
  run_once: true
