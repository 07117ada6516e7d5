---
# Registers each node's facts as __pve_info, and the plan as __pve_plan.
- name: Inspect the nodes and compute the plan
  ansible.builtin.import_role:
    name: sddc.pve.node_prepare
    tasks_from: plan
    public: true
  vars:
    # In check mode, node_prepare has not really prepared the nodes, so the plan must account for the changes that it would make.
    __pve_roles: >-
      {{ ['inventory', 'cluster'] + (['node_prepare'] if __pve_is_preparing or ansible_check_mode and __pve_prepare_result is defined else []) }}
