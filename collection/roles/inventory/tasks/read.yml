---
# Requires the result of pve_cluster_info to be registered as __pve_info on each host. Afterwards __pve_nodes lists every node with its
# actual name and address, and __pve_found maps each name in __pve_requested_names to its node name.
- name: Determine the name of the cluster
  ansible.builtin.import_tasks: name.yml
  when: __pve_finds_cluster_name

- name: Complete the inventory with the node facts
  sddc.pve.pve_inventory_info:
    cluster_name: "{{ cluster_name }}"
    hosts: "{{ __pve_hosts }}"
    find: "{{ __pve_requested_names }}"
    may_be_gone: "{{ __pve_requested_may_be_gone }}"
    must_be_members: "{{ __pve_requested_must_be_members }}"
    must_be_complete: "{{ __pve_must_be_complete }}"
  delegate_to: "{{ __pve_reachable | first | default(__pve_fallback_host or inventory_hostname) }}"
  run_once: true
  register: __pve_inventory
  when: __pve_fallback_host | length > 0 or __pve_reachable | length > 0
