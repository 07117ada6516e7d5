---
- name: Repair host keys and certificates
  sddc.pve.pve_site:
    step: trust
    plan: "{{ __pve_plan.document }}"
  when: inventory_hostname in __pve_plan.acts.trust

- name: Validate the cluster as each member sees it
  sddc.pve.pve_site:
    step: validate
    plan: "{{ __pve_plan.document }}"
    # Ansible keeps connections open, and would not notice that nobody gets in any more.
    reconnect: "{{ __pve_plan.phase == 'form' }}"
  when: inventory_hostname in __pve_plan.acts.validate
  register: __pve_step
  any_errors_fatal: true

- name: Compare what the members see
  sddc.pve.pve_site:
    step: compare
    plan: "{{ __pve_plan.document }}"
    after: __pve_step
  when: inventory_hostname in __pve_plan.acts.validate
  register: __pve_step
  any_errors_fatal: true
