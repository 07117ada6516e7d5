---
# For __pve_nodes_with_room. Each move of a guest outdates it.
- name: Ask the nodes what they have for guests
  sddc.pve.pve_cluster_info:
    storages: true
  register: __pve_room
  when: __pve_info.info is defined
  any_errors_fatal: true
