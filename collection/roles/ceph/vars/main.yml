---
# Names that somebody has given for nodes, in lists or separated by commas. OSDs may be among what is drained.
__pve_ceph_named: >-
  {{ [pve_ceph_drain, pve_ceph_monitors | default([]), pve_ceph_managers | default([]), pve_ceph_metadata_servers | default([])]
  | flatten | join(',') | split(',') | map('trim') | select | reject('match', '(osd[.])?[0-9]+$') | list }}

# Every node with what of Ceph it has.
__pve_ceph_nodes: "{{ (groups[pve_group] | sddc.pve.collect(hostvars, '__pve_ceph.ceph', into=__pve_short_node_of)).values() | list }}"
__pve_ceph_services: "{{ __pve_ceph_plan.services[__pve_name] | default([]) }}"
# The first monitor is made apart from the others, which find it then.
__pve_ceph_is_first: "{{ __pve_ceph_plan.first == __pve_name }}"
__pve_ceph_lines: "{{ __pve_ceph_plan.steps + ['', '# Disks that could be used, for the variables of the group:', 'pve_ceph_osds:'] + __pve_ceph_plan.disks }}"

# The host that replaces keys: the first with a daemon.
__pve_ceph_keeper: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_ceph.ceph.daemons') | dict2items | selectattr('value')
  | map(attribute='key') | list + ansible_play_hosts) | first }}

# What leaves this node.
__pve_ceph_leaving: "{{ __pve_ceph_plan.leaving[__pve_name] | default({'osds': [], 'services': [], 'successor': 'none'}) }}"
# What is wrong with Ceph in the end. Copies alone may be missing: Ceph makes them by itself, and filling a disk may take hours.
__pve_ceph_unmet: >-
  {{ __pve_ceph_seen.checks | default([]) | selectattr('severity', 'equalto', 'error')
  | selectattr('status', 'in', ['failed', 'could_not_check']) | map(attribute='id') | sort }}
__pve_ceph_only_fills: "{{ __pve_ceph_unmet == ['ceph-copies'] }}"

# Pools as modules take them: a name alone is a mapping, too.
__pve_ceph_pools: >-
  {%- set pools = [] -%}
  {%- set written = pve_ceph_pools | default([]) -%}
  {%- for pool in (written | split(',') | map('trim') if written is string else written) -%}
  {%-   set _ = pools.append({'name': pool} if pool is string else pool) -%}
  {%- endfor -%}
  {{ pools }}
