---
- name: Repair host keys and certificates
  sddc.pve.pve_site:
    step: repair_trust
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
    # Ansible reuses open connections, and would otherwise not detect that new logins fail.
    disconnect: "{{ __pve_plan.phase == 'form_cluster' }}"
  when: inventory_hostname in __pve_plan.validation_timing

- name: Validate the cluster from each member
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "{{ __pve_validation_headline | default(omit) }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') + __pve_checked_later | default([]) }}"
    nodes: "{{ __pve_plan.members }}"
    offline_nodes: "{{ __pve_plan.absent }}"
    skip: "{{ __pve_plan.skipped_validation_checks }}"
    check_storages: true
    stable_for: "{{ __pve_plan.validation_timing[inventory_hostname].stable_for }}"
    timeout: "{{ __pve_plan.validation_timing[inventory_hostname].timeout }}"
  when: inventory_hostname in __pve_plan.validation_timing
  register: __pve_validation_result
  any_errors_fatal: true

- name: Compare the members' views of the cluster
  sddc.pve.pve_site:
    step: compare_views
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    results_from: __pve_validation_result
  when: inventory_hostname in __pve_plan.validation_timing
  register: __pve_comparison
  any_errors_fatal: true
