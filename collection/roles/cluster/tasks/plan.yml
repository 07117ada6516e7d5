---
- name: Plan which node creates the cluster and which ones join it
  sddc.pve.pve_cluster_plan:
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_nodes_with_info }}"
    primary: "{{ pve_primary | default(omit) }}"
    token_coefficient: "{{ pve_token_coefficient | default(omit) }}"
    link_networks: "{{ pve_links | default(omit) }}"
    wave_limit: "{{ (pve_join_wave | default(omit)) if pve_join_method == 'brokered' else 1 }}"
    disarm_ha: "{{ pve_ha_disarm }}"
    # Refused below, where it takes a few lines.
    fail_on_refuse: false
  run_once: true
  register: __pve_plan

- name: Stop if the plan refuses a node
  ansible.builtin.include_tasks: stop.yml
  # It has the reasons of all nodes.
  run_once: true
  vars:
    __pve_refusals: "{{ __pve_plan_refusals }}"
  when: __pve_plan_refusals | length > 0
