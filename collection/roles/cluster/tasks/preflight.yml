---
- name: Check that every node can form or join the cluster
  sddc.pve.pve_preflight:
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_plan.peers }}"
    node: "{{ __pve_name }}"
    purpose: "{{ 'create' if __pve_plan.plan[__pve_name].action == 'create' else 'join' }}"
    bridges: "{{ pve_bridges }}"
    ports: "{{ pve_ports }}"
    files: "{{ __pve_script_files }}"
    # The dedicated user needs no login of root.
    method: "{{ 'brokered' if pve_join_method == 'ssh' and pve_join_ssh_user != 'root' else pve_join_method }}"
    ignore: "{{ __pve_preflight_ignore }}"
    skip: "{{ __pve_preflight_skip }}"
    only: "{{ __pve_unproven | default(omit) }}"
  register: __pve_preflight
  # All or none, and in a few lines: below.
  failed_when: false

- name: Stop if a check fails
  ansible.builtin.include_tasks: stop.yml
  # It has the reasons of all nodes.
  run_once: true
  vars:
    __pve_refusals: "{{ __pve_check_refusals }}"
  when: __pve_check_refusals | length > 0
