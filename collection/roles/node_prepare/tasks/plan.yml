---
# Validates the variables of the roles in __pve_roles and computes the plan for these roles. Changes nothing.
- name: Load the inventory role's variables
  ansible.builtin.import_role:
    name: sddc.pve.inventory
    public: true
    rolespec_validate: false

- name: Gather node facts
  sddc.pve.pve_site:
    step: inspect_node
    roles: "{{ __pve_roles }}"
    script_marker: "{{ __pve_post_install_marker if 'node_prepare' in __pve_roles and pve_post_install_script is defined else omit }}"
    is_local: "{{ ansible_connection | default('ssh') == 'local' }}"
    is_prepared: "{{ 'cluster' in __pve_roles and not __pve_is_preparing }}"
  vars:
    # The plan determines the name unless the user has set it.
    __pve_new_cluster_name: "{{ omit }}"
  register: __pve_info

- name: Compute the plan
  sddc.pve.pve_site:
    step: compute_plan
    hosts: "{{ __pve_hosts }}"
    results_from: __pve_info
    is_reinstating: "{{ __pve_is_reinstating | default(false) }}"
    plan: "{{ __pve_plan.full_plan if __pve_is_replanning | default(false) else omit }}"
  run_once: true
  register: __pve_plan
  any_errors_fatal: true
