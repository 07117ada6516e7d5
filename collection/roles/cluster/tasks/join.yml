---
- name: Admit the nodes to the cluster
  sddc.pve.pve_site:
    step: admit
    plan: "{{ __pve_plan.document }}"
    wave: "{{ __pve_part_of_wave | default(__pve_wave) }}"
  delegate_to: "{{ __pve_plan.primary }}"
  run_once: true
  register: __pve_admitted
  any_errors_fatal: true

- name: Join the cluster
  sddc.pve.pve_site:
    step: join
    plan: "{{ __pve_plan.document }}"
    admissions: "{{ __pve_admitted.share }}"
    password: "{{ pve_join_password if inventory_hostname in __pve_plan.needs_password else omit }}"
  no_log: "{{ inventory_hostname in __pve_plan.needs_password }}"
  register: __pve_step
  # The join is undone next, and the node fails when it is released.
  ignore_errors: true

- name: Undo failed joins and revoke credentials
  sddc.pve.pve_site:
    step: close
    plan: "{{ __pve_plan.document }}"
    wave: "{{ __pve_part_of_wave | default(__pve_wave) }}"
    admissions: "{{ __pve_admitted.share }}"
    after: __pve_step
  delegate_to: "{{ __pve_plan.primary }}"
  run_once: true
  register: __pve_plan
  any_errors_fatal: true
