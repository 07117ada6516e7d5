---
# The node names that the user specified, as lists or separated by commas. OSDs in pve_ceph_drain are filtered out.
__pve_ceph_requested_names: >-
  {{ [pve_ceph_drain, pve_ceph_monitors | default([]), pve_ceph_managers | default([]), pve_ceph_metadata_servers | default([])]
  | flatten | join(',') | split(',') | map('trim') | select | reject('match', '(osd[.])?[0-9]+$') | list }}

# Every node, together with its Ceph facts.
__pve_ceph_nodes: "{{ (groups[pve_group] | sddc.pve.collect(hostvars, '__pve_ceph.ceph', into=__pve_short_node_of)).values() | list }}"
__pve_ceph_services: "{{ __pve_ceph_plan.services[__pve_name] | default([]) }}"
# The first monitor is created before the others, so that they can find it.
__pve_ceph_is_first: "{{ __pve_ceph_plan.first == __pve_name }}"
__pve_ceph_lines: >-
  {{ __pve_ceph_plan.steps + __pve_ceph_plan.side_effects
     + ['', '# Available disks, to copy into the group variables:', 'pve_ceph_osds:'] + __pve_ceph_plan.disks }}

# The host that replaces the keys, which is the first host that runs a Ceph daemon.
__pve_ceph_key_host: >-
  {{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_ceph.ceph.daemons') | dict2items | selectattr('value')
  | map(attribute='key') | list + ansible_play_hosts) | first }}

# The OSDs and daemons to remove from this node.
__pve_ceph_leaving: "{{ __pve_ceph_plan.leaving[__pve_name] | default({'osds': [], 'services': [], 'successor': 'none'}) }}"
# The IDs of the checks that failed in the final validation. Missing replicas are tolerated if nothing else fails, because Ceph creates them
# automatically and filling a disk can take hours.
__pve_ceph_unmet: >-
  {{ __pve_ceph_validation.checks | default([]) | selectattr('severity', 'equalto', 'error')
  | selectattr('status', 'in', ['failed', 'could_not_check']) | map(attribute='id') | sort }}
__pve_ceph_is_backfilling: "{{ __pve_ceph_unmet == ['ceph-copies'] }}"
__pve_ceph_ignored: "{{ query('sddc.pve.ignored', 'ceph', pve_ceph_ignore) }}"

# The pools in the form that the modules expect, with each plain name converted to a mapping.
__pve_ceph_pools: >-
  {%- set pools = [] -%}
  {%- set configured = pve_ceph_pools | default([]) -%}
  {%- for pool in (configured | split(',') | map('trim') if configured is string else configured) -%}
  {%-   set _ = pools.append({'name': pool} if pool is string else pool) -%}
  {%- endfor -%}
  {{ pools }}
