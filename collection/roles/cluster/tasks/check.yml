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
    with_guests: "{{ __pve_plan.preflight_args[inventory_hostname].with_guests }}"
    bridges: "{{ pve_bridges }}"
    ports: "{{ pve_ports }}"
    ignore: "{{ __pve_plan.preflight_args[inventory_hostname].ignore }}"
    skip: "{{ __pve_plan.preflight_args[inventory_hostname].skip }}"
    report_only: true
  when: inventory_hostname in __pve_plan.preflight_args
  register: __pve_preflight_result
  any_errors_fatal: true

- name: Test the package sources and the password
  sddc.pve.pve_site:
    step: test_sources_and_password
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
    test_login: "{{ inventory_hostname in __pve_plan.tests_login }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.test_sources_and_password
  register: __pve_source_and_password_test
  any_errors_fatal: true

- name: Check what the joins do to HA
  ansible.builtin.include_tasks: check_ha.yml
  when: __pve_plan.change is defined

- name: Confirm that all nodes passed and no other controller is active
  sddc.pve.pve_site:
    step: evaluate_checks
    plan: "{{ __pve_plan.full_plan }}"
    results_from: [__pve_preflight_result, __pve_source_and_password_test]
  delegate_to: "{{ __pve_plan.first_host }}"
  run_once: true
  register: __pve_checked_plan
  # The retries allow enough time for another controller to finish joining nodes. The lock of a controller that has died expires much
  # sooner.
  until: not __pve_checked_plan.claimed_by_another | default(false)
  retries: 300
  delay: 2
  any_errors_fatal: true
