---
# Checks every node in __pve_due_nodes in advance, for roles that take the nodes out of service one at a time.
- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity

- name: Check whether the guests can be migrated
  sddc.pve.pve_maintenance:
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_name }}"
    nodes: "{{ __pve_nodes_with_capacity }}"
    temporary: true
    after: "{{ __pve_due_nodes[: __pve_due_nodes.index(__pve_name)] }}"
    shutdown: "{{ pve_maintenance_shutdown }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    migrate_back: "{{ pve_maintenance_return }}"
    ignore: "{{ __pve_maintenance_ignored | default(query('sddc.pve.ignored', 'maintenance', pve_maintenance_ignore)) }}"
  check_mode: true
  changed_when: false
  when: __pve_name in __pve_due_nodes
  any_errors_fatal: true
