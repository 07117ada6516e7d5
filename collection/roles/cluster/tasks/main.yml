---
# Facts of all nodes, one plan, each node's part of it, one look at the result. The public modules check (check.yml), create
# (form.yml), join (join.yml) and validate (validate.yml). The steps of pve_site between them plan, and keep the nodes in step.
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
