---
__pve_zfs_plans: "{{ ansible_play_hosts | map('extract', hostvars, '__pve_zfs_plan') | list }}"
__pve_zfs_refusals: "{{ __pve_zfs_plans | map(attribute='refusals') | flatten }}"
# The plans of the nodes that have the pool or get it.
__pve_zfs_nodes: "{{ __pve_zfs_plans | selectattr('has_pool') | list }}"
__pve_zfs_lines: >-
  {{ __pve_zfs_plans | rejectattr('refusals') | map(attribute='msg') | list
     + ['', '# Available disks, to copy into the group variables:', 'pve_zfs_disks:'] + __pve_zfs_plans | map(attribute='candidates') | flatten }}
