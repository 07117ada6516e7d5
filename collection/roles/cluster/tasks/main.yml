---
# The role gathers facts from all nodes, computes one plan, runs each node's part of it, and validates the result. The public modules check
# (check.yml), create (form_cluster.yml), join (join.yml) and validate (validate.yml). The pve_site steps between them do the planning and
# keep the nodes synchronised.
- name: Inspect the nodes and compute the plan
  ansible.builtin.import_role:
    name: sddc.pve.node_prepare
    tasks_from: plan
    public: true
  vars:
    # In check mode, node_prepare has not really prepared the nodes, so the plan must account for the changes that it would make.
    __pve_roles: >-
      {{ ['inventory', 'cluster'] + (['node_prepare'] if __pve_is_preparing or ansible_check_mode and __pve_prepare_result is defined else []) }}

- name: Run the plan
  ansible.builtin.include_tasks: "{{ __pve_plan.phase }}.yml"
