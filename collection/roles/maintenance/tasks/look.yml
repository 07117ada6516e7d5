---
# For who takes one node after the other: __pve_due_nodes.
- name: Ask the nodes what they have for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: room

- name: Check whether the guests can leave
  sddc.pve.pve_maintenance:
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_name }}"
    nodes: "{{ __pve_nodes_with_room }}"
    shutdown: "{{ pve_maintenance_shutdown }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    migrate_back: "{{ pve_maintenance_return }}"
    ignore: "{{ __pve_maintenance_ignored | default(pve_maintenance_ignore) }}"
  check_mode: true
  changed_when: false
  when: __pve_name in __pve_due_nodes
  any_errors_fatal: true
