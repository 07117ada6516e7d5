---
# The node by its own name, whatever it was called.
__pve_serviced: "{{ __pve_found[pve_maintenance] | default('') }}"

# The nodes with no more of the facts than a choice among them needs.
__pve_nodes_with_room: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
  only=['node', 'memory_available', 'interfaces', 'hook_scripts', 'processor', 'cpus', 'id_ranges'])).values() | list }}
