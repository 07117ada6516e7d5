---
# The hosts of the remaining members. Tasks are delegated to them, and the plan comes from a node, so hosts outside the group are dropped.
__pve_leave_members: "{{ __pve_leave_plan.members | select('in', groups[pve_group]) | list }}"
# The member that removes the nodes, and the members that the play does not target, for example because of --limit.
__pve_leave_member_host: "{{ __pve_leave_members | first }}"
__pve_leave_outside: "{{ __pve_leave_members | reject('in', ansible_play_hosts_all) | list }}"
# The hosts that this host validates before the removal. The first host also validates the members outside the play.
__pve_leave_represented: "{{ [inventory_hostname] + (__pve_leave_outside if inventory_hostname == ansible_play_hosts | first else []) }}"

# The leaving nodes, and the findings that disappear with them. A node that rejoins still needs its links.
__pve_leave_names: "{{ __pve_leave_plan.turns | map(attribute='name') | list }}"
__pve_leave_resolved_findings: >-
  {{ (['certificates'] + ([] if __pve_leave_returns | default(false) else ['links-connected']))
  | product(__pve_leave_names) | map('join', ':') | list }}

# The same removal always has the same owner, so that it can be repeated at once after its controller has died.
__pve_leave_lock_owner: "removal of {{ __pve_leave_names | sort | join(',') }}"

# Messages about names for which there is nothing to remove, and which may therefore be misspelt.
__pve_leave_unknown: >-
  {{ __pve_leave_check.clean | default([]) | intersect(__pve_inventory.unknown) | map('extract', __pve_inventory.unknown) | list }}

# The result of separating the current node. If there is a result, the node has confirmed that its corosync is stopped.
__pve_separation: "{{ hostvars[__pve_removal.host].__pve_left | default({}) if __pve_removal.host else {} }}"
# In check mode the node is still a member, and still has its guests, jobs and quorum device, so a member would refuse to remove it from
# corosync.conf.
__pve_leave_is_simulated: >-
  {{ ansible_check_mode and (__pve_separation.changed | default(false) or __pve_leave_plan.device is string or __pve_leave_affects_guests) }}

# The results from the members that still accept a removed node's key.
__pve_leave_exposed: "{{ __pve_leave_keys.results | selectattr('key_files', 'defined') | selectattr('key_files') | list }}"

__pve_leave_unreachable: "{{ __pve_leave_plan.turns | rejectattr('host') | map(attribute='name') | list }}"
# The guests to start from their replicas. The guests of a node that is reachable are migrated instead.
__pve_leave_failovers: "{{ __pve_leave_replicas.guests | default([]) }}"
__pve_leave_failover_hint: To start guests from their newest replicas, list their IDs in pve_failover_guests. Newer data is lost.

__pve_leave_uses_ha: >-
  {{ not __pve_leave_returns | default(false) and hostvars[__pve_leave_member_host].__pve_info.info.ha.resources | length > 0 }}

__pve_leave_kept: "{{ [pve_leave_guests] | flatten | join(',') | split(',') | select | list }}"
# Whether guests are moved or get other replicas. If so, __pve_leave_guest_plan has the plan.
__pve_leave_affects_guests: >-
  {{ not __pve_leave_returns | default(false)
  and (__pve_leave_check.has_replicas | default(false) or (__pve_leave_plan.moving + __pve_leave_failovers) | length > 0) }}
__pve_leave_guest_ignores: >-
  {{ query('sddc.pve.ignored', 'removal', pve_leave_ignore, about=__pve_leave_names) + query('sddc.pve.ignored', 'maintenance', about=__pve_leave_names) }}
