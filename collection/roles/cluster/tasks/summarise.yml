---
# A task of its own, since no member knows whether the others have passed.
- name: Summarise the run
  sddc.pve.pve_site:
    step: summarise
    # A plan that has failed has no document.
    plan: "{{ __pve_plan.document | default(__pve_checked.document) }}"
    after: __pve_step
  # A host that has not failed is a member.
  delegate_to: "{{ ansible_play_hosts | first | default(inventory_hostname) }}"
  run_once: true
