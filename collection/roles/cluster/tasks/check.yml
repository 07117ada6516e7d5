---
# Each node only reports its findings. The `evaluate_checks` step evaluates them for all nodes, because a missing prerequisite is acceptable
# at this point if preparing the node will provide it.
- name: Check the nodes
  sddc.pve.pve_preflight:
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_plan.preflight_args[inventory_hostname].node }}"
    nodes: "{{ __pve_plan.peers }}"
    purpose: "{{ __pve_plan.preflight_args[inventory_hostname].purpose }}"
    method: "{{ __pve_plan.preflight_args[inventory_hostname].method }}"
    with_guests: "{{ inventory_hostname in __pve_plan.with_guests }}"
    bridges: "{{ pve_bridges }}"
    ports: "{{ pve_ports }}"
    ignore: "{{ __pve_plan.preflight_args[inventory_hostname].ignore }}"
    skip: "{{ __pve_plan.preflight_args[inventory_hostname].skip }}"
    report_only: true
  when: inventory_hostname in __pve_plan.preflight_args
  register: __pve_step_result
  any_errors_fatal: true

- name: Test the package sources and the password
  sddc.pve.pve_site:
    step: test_sources_and_password
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
    test_login: "{{ inventory_hostname in __pve_plan.tests_login }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.test_sources_and_password
  register: __pve_test_result
  any_errors_fatal: true
