---
# deploy applies the whole inventory, also when it replaces a disk. Only that playbook sets __pve_has_cluster.
__pve_zfs_sets_up: "{{ pve_zfs_replace | length == 0 or __pve_has_cluster | default(false) and __pve_zfs_wanted }}"
# Play and role variables are not available through hostvars.
__pve_zfs_inventory_disks: "{{ groups[pve_group] | sddc.pve.collect(hostvars, 'pve_zfs_disks') | combine({inventory_hostname: pve_zfs_disks}) }}"
# The host whose disk is replaced.
__pve_zfs_host: "{{ __pve_host_of[__pve_found[pve_zfs_replace.partition(':')[0]]] }}"
__pve_zfs_plans: "{{ ansible_play_hosts | map('extract', hostvars, '__pve_zfs_plan') | list }}"
__pve_zfs_refusals: "{{ __pve_zfs_plans | map(attribute='refusals') | flatten }}"
# The plans of the nodes that have the pool or get it.
__pve_zfs_nodes: "{{ __pve_zfs_plans | selectattr('has_pool') | list }}"
__pve_zfs_lines: >-
  {{ __pve_zfs_plans | rejectattr('refusals') | map(attribute='msg') | list
     + ['', '# Available disks, to copy into the group variables:', 'pve_zfs_disks:'] + __pve_zfs_plans | map(attribute='candidates') | flatten }}
