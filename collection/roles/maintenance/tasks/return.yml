---
- name: Return the node to service
  sddc.pve.pve_maintenance: &absent
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_serviced }}"
    state: absent
    temporary: "{{ __pve_is_temporary }}"
    migrate_back: "{{ pve_maintenance_return }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    ignore: "{{ __pve_serviced_ignored }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_maintenance_timeout }}"
  when: __pve_name == __pve_serviced
  any_errors_fatal: true

- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity

- name: Migrate the guests back to the node
  sddc.pve.pve_maintenance:
    <<: *absent
    nodes: "{{ __pve_nodes_with_capacity }}"
  when:
    - __pve_name != __pve_serviced
    - __pve_info.info is defined
  # All guests migrate to the same node, and the source nodes share one list of pending guests.
  throttle: 1
  any_errors_fatal: true
