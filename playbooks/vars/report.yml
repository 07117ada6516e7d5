---
# What report.yml writes down, and all that its template reads.
__pve_report:
  cluster: "{{ cluster_name }}"
  at: "{{ now(utc=true, fmt='%Y-%m-%d %H:%M:%S') }}"
  nodes: "{{ __pve_report_nodes }}"
  findings: "{{ __pve_inventory.findings | default([]) }}"
  is_probed: "{{ __pve_report_nodes | map(attribute='paths') | flatten | selectattr('detail', 'defined') | length > 0 }}"

# A row for each node of the inventory, those that did not answer among them: its checks, `preflight` (more checks), `audit` (what
# pve_audit_info returned), and `paths`, one to each other node on each link: what pve_link_probe measured where it was asked to, else
# what corosync says. The template asks nobody else.
__pve_report_nodes: >-
  {%- set nodes = [] -%}
  {%- for host in __pve_hosts -%}
  {%-   set of = hostvars[host.host] -%}
  {%-   set info = host.info or {} -%}
  {%-   set written = {'name': host.name or host.host, 'address': host.address or host.reached_at} -%}
  {%-   set node = __pve_inventory.node_of[host.host] | default(written) -%}
  {%-   set listed = (info.cluster | default({}, true)).nodes | default([]) -%}
  {%-   set name_of = dict(listed | map(attribute='nodeid') | zip(listed | map(attribute='name'))) -%}
  {%-   set paths, measured = [], [] -%}
  {%-   set probed = ((of.__pve_probed | default({}, true)).row | default({}, true)).paths | default([], true) -%}
  {%-   for path in probed -%}
  {%-     set took = path.round_trip | default({}, true) -%}
  {%-     set _ = measured.append([path.to, path.link]) -%}
  {%-     set _ = paths.append({
            'to': path.to,
            'link': path.link,
            'is_up': path.answered > 0,
            'state': 'answers' if path.answered > 0 else 'silent: %s' | format(path.silence),
            'milliseconds': took.median | default(none),
            'detail': 'p99 %.1f ms, %.0f %% lost, MTU %s' | format(took.p99, path.loss, path.path_mtu | default('?', true)) if took else '',
          }) -%}
  {%-   endfor -%}
  {%-   for link in info.links | default([]) -%}
  {%-     for peer in link.peers -%}
  {%-       set to = name_of[peer.nodeid] | default('node id %s' | format(peer.nodeid)) -%}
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
          'reason': '' if info else of.__pve_info.msg | default('it was not asked: see --limit'),
          'info': info,
          'checks': __pve_inventory.checks[node.name] | default([]),
          'preflight': of.__pve_preflight.checks | default([]),
          'audit': of.__pve_audit | default({}),
          'paths': paths,
        }) -%}
  {%- endfor -%}
  {{ nodes }}

# The nodes with what pve_preflight compares of them: all facts of all nodes for every node would be much.
__pve_report_peers: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
  only=['node', 'machine_id', 'version', 'addresses', 'host_keys'])).values() | list }}

# Below the directory that ansible-playbook was started in, unless it is an absolute path.
__pve_report_file: >-
  {{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), pve_report_file | default(cluster_name ~ '-report.html')]
  | ansible.builtin.path_join }}
