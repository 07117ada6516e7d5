---
# Every host of the group as the inventory has it, with what was found on it: also those that are unreachable or outside of
# --limit. What they are as nodes is for pve_inventory_info to say.
__pve_hosts: >-
  {%- set hosts = [] -%}
  {%- for host in groups[pve_group] -%}
  {%-   set of = hostvars[host] -%}
  {%-   set links = [] -%}
  {%-   for number in range(8) if of['pve_link' ~ number] is defined -%}
  {%-     set part = (of['pve_link' ~ number] | string).split(',priority=') -%}
  {%-     set priority = {'priority': part[1] | int} if part | length > 1 else {} -%}
  {%-     set _ = links.append({'number': number, 'address': part[0]} | combine(priority)) -%}
  {%-   endfor -%}
  {%-   set _ = hosts.append({
          'host': host,
          'reached_at': of.ansible_host | default(host),
          'name': of.pve_node_name | default(none),
          'address': of.pve_address | default(none),
          'links': links,
          'nodeid': of.pve_nodeid | string if of.pve_nodeid is defined else none,
          'votes': of.pve_votes | string if of.pve_votes is defined else none,
          'info': (of.__pve_info | default({}, true)).info | default(none),
        }) -%}
  {%- endfor -%}
  {{ hosts }}

# Hosts that have answered in this play, those first that it speaks with.
__pve_answering: >-
  {{ (ansible_play_hosts + groups[pve_group] | difference(ansible_play_hosts_all)) | sddc.pve.collect(hostvars, '__pve_info.info.node') | list }}

# After read.yml: every node as the modules take it, the inventory host of each node name, the node name of each host, and this node's name.
__pve_nodes: "{{ __pve_inventory.nodes }}"
__pve_host_of: "{{ __pve_inventory.host_of }}"
__pve_name_of: "{{ (__pve_inventory | default({})).name_of | default({}) }}"
__pve_name: "{{ __pve_name_of[inventory_hostname] | default(pve_node_name | default(inventory_hostname.split('.') | first)) }}"
__pve_found: "{{ (__pve_inventory | default({})).found | default({}) }}"

# This node as the modules take it.
__pve_self: "{{ __pve_nodes | selectattr('name', 'equalto', __pve_name) | first }}"

# The node of each host, for the filter collect to add to: whole, and without its links.
__pve_node_of: "{{ __pve_inventory.node_of }}"
__pve_short_node_of: "{{ groups[pve_group] | sddc.pve.collect(__pve_node_of, only=['name', 'address', 'host']) }}"

# The nodes with what pve_cluster_info found in this play: nothing for a host that is no longer in it.
__pve_nodes_with_info: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of)).values() | list }}"

# The same with no more of the facts than names, addresses and public host keys: what every node is told of every other.
__pve_nodes_with_keys: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
  only=['node', 'hostname', 'addresses', 'name_addresses', 'host_keys'])).values() | list }}

# After room.yml: the same with no more of the facts than the choice of a node for a guest needs.
__pve_nodes_with_room: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_room.info', into=__pve_node_of,
  only=['node', 'version', 'memory_available', 'huge_pages', 'storages', 'stale_replicas', 'interfaces', 'hook_scripts', 'processor',
  'cpus', 'id_ranges'])).values() | list }}

# Lines are shown as they stand in a text where the output is YAML, and in a list where it is JSON.
__pve_is_yaml: "{{ lookup('ansible.builtin.config', 'result_format', plugin_type='callback', plugin_name='default') == 'yaml' }}"

# The host to ask about the whole cluster: a member with quorum, else one without, else any that has answered.
__pve_answering_states: "{{ __pve_answering | sddc.pve.collect(hostvars, '__pve_info.info.state') | dict2items }}"
__pve_best_member: >-
  {{ (__pve_answering_states | selectattr('value', 'equalto', 'member') + __pve_answering_states | selectattr('value', 'equalto', 'no_quorum')
  + __pve_answering_states) | map(attribute='key') | first | default(inventory_hostname) }}
# Where a file on the controller is looked for that has no absolute path.
__pve_start_dir: "{{ lookup('ansible.builtin.env', 'PWD', default='.' | realpath) }}"
# Members that somebody has named as gone for good, in a list or with commas.
__pve_gone: "{{ [pve_gone | default([])] | flatten | join(',') | split(',') | map('trim') | select | list }}"
