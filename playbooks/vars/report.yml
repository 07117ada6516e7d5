---
# The data for report.yml. The report template reads no other variable.
__pve_report:
  cluster: "{{ cluster_name }}"
  at: "{{ now(utc=true, fmt='%Y-%m-%d %H:%M:%S') }}"
  nodes: "{{ __pve_report_nodes }}"
  findings: "{{ __pve_inventory.findings | default([]) }}"
  forecast: "{{ __pve_inventory.forecast | default(none) }}"
  is_probed: "{{ __pve_report_nodes | map(attribute='paths') | flatten | selectattr('detail', 'defined') | length > 0 }}"

# One entry for each node in the inventory, including unreachable nodes. It holds the node's `checks`, its `preflight` checks, `audit` (the
# result of pve_audit_info) and `paths`. There is one path to every other node on every link, as measured by pve_link_probe if a probe was
# requested, or otherwise as reported by corosync.
__pve_report_nodes: >-
  {%- set nodes = [] -%}
  {%- for host in __pve_hosts -%}
  {%-   set host_vars = hostvars[host.host] -%}
  {%-   set info = host.info or {} -%}
  {%-   set configured = {'name': host.name or host.host, 'address': host.address or host.reached_at} -%}
  {%-   set node = __pve_inventory.node_of[host.host] | default(configured) -%}
  {%-   set members = (info.cluster | default({}, true)).nodes | default([]) -%}
  {%-   set name_of = dict(members | map(attribute='nodeid') | zip(members | map(attribute='name'))) -%}
  {%-   set paths, measured = [], [] -%}
  {%-   set probed = ((host_vars.__pve_probed | default({}, true)).row | default({}, true)).paths | default([], true) -%}
  {%-   for path in probed -%}
  {%-     set round_trip = path.round_trip | default({}, true) -%}
  {%-     set _ = measured.append([path.to, path.link]) -%}
  {%-     set _ = paths.append({
            'to': path.to,
            'link': path.link,
            'is_up': path.answered > 0,
            'state': 'reachable' if path.answered > 0 else 'no response: %s' | format(path.silence),
            'milliseconds': round_trip.median | default(none),
            'detail': 'p99 %.1f ms, %.0f %% lost, MTU %s' | format(round_trip.p99, path.loss, path.path_mtu | default('?', true)) if round_trip else '',
          }) -%}
  {%-   endfor -%}
  {%-   for link in info.links | default([]) -%}
  {%-     for peer in link.peers -%}
  {%-       set to = name_of[peer.nodeid] | default('node ID %s' | format(peer.nodeid)) -%}
  {%-       if [to, link.number] not in measured -%}
  {%-         set _ = paths.append({
              'to': to,
              'link': link.number,
              'is_up': peer.connected,
              'state': peer.status,
              'milliseconds': peer.latency / 1000 if peer.latency | default(none) else none,
            }) -%}
  {%-       endif -%}
  {%-     endfor -%}
  {%-   endfor -%}
  {%-   set _ = nodes.append({
          'name': node.name,
          'address': node.address,
          'is_reached': info | length > 0,
          'is_good': node.name in __pve_inventory.passed | default([]),
          'reason': '' if info else host_vars.__pve_info.msg | default('the node was not queried: check --limit'),
          'info': info,
          'checks': __pve_inventory.checks[node.name] | default([]),
          'preflight': host_vars.__pve_preflight.checks | default([]),
          'audit': host_vars.__pve_audit | default({}),
          'paths': paths,
        }) -%}
  {%- endfor -%}
  {{ nodes }}

# The nodes with only the facts that pve_preflight compares. Sending all facts of all nodes to every node would be too much data.
__pve_report_peers: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
  only=['node', 'machine_id', 'version', 'addresses', 'host_keys'])).values() | list }}

# A relative path is resolved against the directory in which ansible-playbook was started.
__pve_report_file: >-
  {{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), pve_report_file | default(cluster_name ~ '-report.html')]
  | ansible.builtin.path_join }}
