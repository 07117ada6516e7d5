---
# Each node only reports its findings. The `judge` step evaluates them for all nodes, because a prerequisite may be missing at this point if
# preparing the node will provide it.
- name: Check the nodes
  sddc.pve.pve_preflight:
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_plan.checks[inventory_hostname].node }}"
    nodes: "{{ __pve_plan.peers }}"
    purpose: "{{ __pve_plan.checks[inventory_hostname].purpose }}"
    method: "{{ __pve_plan.checks[inventory_hostname].method }}"
    with_guests: "{{ inventory_hostname in __pve_plan.with_guests }}"
    bridges: "{{ pve_bridges }}"
    ports: "{{ pve_ports }}"
    ignore: "{{ __pve_plan.checks[inventory_hostname].ignore }}"
    skip: "{{ __pve_plan.checks[inventory_hostname].skip }}"
    report_only: true
  when: inventory_hostname in __pve_plan.checks
  register: __pve_step
  any_errors_fatal: true

- name: Test the package sources and the password
  sddc.pve.pve_site:
    step: try
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
    logs_in: "{{ inventory_hostname in __pve_plan.tries_password }}"
  when: inventory_hostname in __pve_plan.acts.try
  register: __pve_tried
  any_errors_fatal: true
