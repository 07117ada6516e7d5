---
# Predicts which failures the cluster survives after __pve_change, and stops if HA would then reset the remaining nodes. Runs before the
# first change, and after capacity.yml if HA is in use. protection.yml compares the outcome with the state that this has found.
- name: Predict which failures the cluster survives after the change
  sddc.pve.pve_protection_info:
    nodes: "{{ __pve_capacities }}"
    change: "{{ __pve_change }}"
    # A repair only restores the members that the cluster had.
    accept_resets: "{{ __pve_is_repair | default(false) or 'ha-votes' in query('sddc.pve.ignored', 'ha', pve_ha_ignore | default([])) }}"
  delegate_to: "{{ __pve_staying_member | default(__pve_best_member) }}"
  run_once: true
  register: __pve_predicted
  any_errors_fatal: true
