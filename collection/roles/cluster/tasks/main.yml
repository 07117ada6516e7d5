---
# Facts of all nodes, one plan, each node's part of it, one look at the result. These files hold the order of the steps; who acts and
# with which arguments is decided in the plan (modules/pve-modules/src/pve_site/plan).
- name: Look at the nodes and make the plan
  ansible.builtin.import_role:
    name: sddc.pve.node_prepare
    tasks_from: look
    public: true
  vars:
    # In check mode that role has only pretended to prepare the nodes, and the plan must know what it would supply.
    __pve_roles: >-
      {{ ['inventory', 'cluster'] + (['node_prepare'] if __pve_is_preparing or ansible_check_mode and __pve_prepared is defined else []) }}

- name: Follow the plan
  ansible.builtin.include_tasks: "{{ __pve_plan.phase }}.yml"
