---
- name: Return the node to service
  sddc.pve.pve_maintenance: &absent
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_serviced }}"
    state: absent
    migrate_back: "{{ pve_maintenance_return }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    ignore: "{{ pve_maintenance_ignore }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_maintenance_timeout }}"
  when: __pve_name == __pve_serviced
  any_errors_fatal: true

- name: Ask the nodes what they have for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: room

- name: Move its guests back
  sddc.pve.pve_maintenance:
    <<: *absent
    nodes: "{{ __pve_nodes_with_room }}"
  when:
    - __pve_name != __pve_serviced
    - __pve_info.info is defined
  # They come to one node, and share the list of those that are to come.
  throttle: 1
  any_errors_fatal: true
