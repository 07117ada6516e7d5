---
__pve_reinstate: "{{ [pve_reinstate] | flatten | join(',') | split(',') | map('trim') | select | list }}"
# The actual node names, regardless of how the user specified the nodes.
__pve_reinstate_names: "{{ __pve_reinstated | map('extract', __pve_found) }}"
# The hosts that have an unfinished join.
__pve_reinstate_unfinished: >-
  {{ ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.operation.kind') | dict2items | selectattr('value', 'equalto', 'join')
  | map(attribute='key') }}
