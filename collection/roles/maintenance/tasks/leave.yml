---
- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity

- name: Migrate the guests off the node
  sddc.pve.pve_maintenance:
    cluster_name: "{{ cluster_name }}"
    node: "{{ __pve_serviced }}"
    nodes: "{{ __pve_nodes_with_capacity }}"
    shutdown: "{{ pve_maintenance_shutdown }}"
    stays_on: "{{ __pve_stays_on | default(false) }}"
    temporary: "{{ __pve_is_temporary }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    migrate_back: "{{ pve_maintenance_return }}"
    ignore: "{{ __pve_maintenance_ignored | default(__pve_serviced_ignored) }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_maintenance_timeout }}"
  register: __pve_left
  when: __pve_name == __pve_serviced
  any_errors_fatal: true

- name: Show what happened to the guests
  ansible.builtin.debug:
    msg: "{{ __pve_left.report }}"
  when:
    - __pve_name == __pve_serviced
    - __pve_left.report | length > 0
