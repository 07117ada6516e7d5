---
# This is a separate task, because a member has no information on whether the other members passed.
- name: Summarise the run
  sddc.pve.pve_site:
    step: summarise
    # If planning failed, the result has no document, so the earlier plan is used.
    plan: "{{ __pve_plan.document | default(__pve_checked.document) }}"
    after: __pve_step
  # Any host that has not failed is a member.
  delegate_to: "{{ ansible_play_hosts | first | default(inventory_hostname) }}"
  run_once: true
