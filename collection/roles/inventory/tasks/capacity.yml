---
# Gathers the facts for __pve_nodes_with_capacity. They are out of date as soon as a guest is migrated.
- name: Gather each node's capacity for guests
  sddc.pve.pve_cluster_info:
    storages: true
  register: __pve_capacity
  when: __pve_info.info is defined
  any_errors_fatal: true
