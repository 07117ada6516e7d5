---
# Every host in the group with its inventory variables and gathered facts, including hosts that are unreachable or excluded by --limit.
# pve_inventory_info turns these hosts into nodes.
__pve_hosts: >-
  {%- set hosts = [] -%}
  {%- for host in groups[pve_group] -%}
  {%-   set host_vars = hostvars[host] -%}
  {%-   set links = [] -%}
  {%-   for number in range(8) if host_vars['pve_link' ~ number] is defined -%}
  {%-     set _ = links.append({'number': number, 'address': host_vars['pve_link' ~ number] | string}) -%}
  {%-   endfor -%}
  {%-   set _ = hosts.append({
          'host': host,
          'reached_at': host_vars.ansible_host | default(host),
          'name': host_vars.pve_node_name | default(none),
          'address': host_vars.pve_address | default(none),
          'links': links,
          'nodeid': host_vars.pve_nodeid | string if host_vars.pve_nodeid is defined else none,
          'votes': host_vars.pve_votes | string if host_vars.pve_votes is defined else none,
          'info': (host_vars.__pve_info | default({}, true)).info | default(none),
        }) -%}
  {%- endfor -%}
  {{ hosts }}

# The hosts that have responded in this play. Hosts that the play targets come first.
__pve_reachable: >-
  {{ (ansible_play_hosts + groups[pve_group] | default([]) | difference(ansible_play_hosts_all))
  | sddc.pve.collect(hostvars, '__pve_info.info.node') | list }}

# Available after read.yml: all nodes in the form that the modules expect, the inventory host for each node name, the node name for each
# host, and this node's name.
__pve_nodes: "{{ __pve_inventory.nodes }}"
# Tasks are delegated to these hosts, and the mapping comes from a node, so hosts outside the group are dropped.
__pve_host_of: "{{ __pve_inventory.host_of | dict2items | selectattr('value', 'in', groups[pve_group]) | items2dict }}"
__pve_name_of: "{{ (__pve_inventory | default({})).name_of | default({}) }}"
__pve_name: "{{ __pve_name_of[inventory_hostname] | default(pve_node_name | default(inventory_hostname.split('.') | first)) }}"
__pve_found: "{{ (__pve_inventory | default({})).found | default({}) }}"

# This node in the form that the modules expect.
__pve_self: "{{ __pve_nodes | selectattr('name', 'equalto', __pve_name) | first }}"

# The node for each host, with and without its links. The collect filter adds facts to these mappings.
__pve_node_of: "{{ __pve_inventory.node_of }}"
__pve_short_node_of: "{{ groups[pve_group] | sddc.pve.collect(__pve_node_of, only=['name', 'address', 'host']) }}"

# The nodes with the facts that pve_cluster_info gathered in this play. A host that has left the play has no facts.
__pve_nodes_with_info: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of)).values() | list }}"

# The nodes with only their names, addresses and public host keys. This is the information that each node receives about the other nodes.
__pve_nodes_with_keys: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
  only=['node', 'hostname', 'addresses', 'name_addresses', 'host_keys'])).values() | list }}

# Available after capacity.yml: the facts that are needed to choose a target node for a guest, alone and as part of the nodes, and the hosts
# that were then members with quorum.
__pve_capacity_facts: [node, version, memory_available, huge_pages, storages, stale_replicas, interfaces, hook_scripts, processor, cpus,
                       id_ranges, zfs_problems]
__pve_capacities: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_capacity.info', only=__pve_capacity_facts)).values() | list }}"
__pve_nodes_with_capacity: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_capacity.info', into=__pve_node_of, only=__pve_capacity_facts)).values() | list }}
__pve_current_members: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_capacity.info.state') | dict2items | selectattr('value', 'equalto', 'member')
  | map(attribute='key') | list }}
# False if this node's facts show that the cluster has no HA resources.
__pve_may_use_ha: "{{ __pve_info.info.ha.resources | default(['unknown']) | length > 0 }}"

# Whether the inventory names a QNetd host, and does not rule out a quorum device.
__pve_has_qnetd: >-
  {{ pve_qdevice_state | default('present') == 'present' and
  (pve_qdevice_host is defined or groups[pve_qdevice_group | default('qnetd')] | default([]) | length > 0) }}

# Whether the output format is YAML. To be readable, multiple lines must be printed as one string in YAML and as a list in JSON.
__pve_is_yaml: "{{ lookup('ansible.builtin.config', 'result_format', plugin_type='callback', plugin_name='default') == 'yaml' }}"

# The host to query about the whole cluster. A member with quorum is preferred, then a member without quorum, then any reachable host.
__pve_reachable_states: "{{ __pve_reachable | sddc.pve.collect(hostvars, '__pve_info.info.state') | dict2items }}"
__pve_best_member: >-
  {{ (__pve_reachable_states | selectattr('value', 'equalto', 'member') + __pve_reachable_states | selectattr('value', 'equalto', 'no_quorum')
  + __pve_reachable_states) | map(attribute='key') | first | default(inventory_hostname) }}
# The directory against which relative paths on the controller are resolved.
__pve_start_dir: "{{ lookup('ansible.builtin.env', 'PWD', default='.' | realpath) }}"
# The members that the user declared permanently lost, as a list or separated by commas.
__pve_gone: "{{ [pve_gone | default([])] | flatten | join(',') | split(',') | map('trim') | select | list }}"
