---
# The hosts that are cluster members. The inventory may also contain nodes that have not joined yet.
__pve_rename_members: "{{ ansible_play_hosts_all | sddc.pve.collect(hostvars, '__pve_info.info.cluster.name') | list }}"
# The member that changes what all members share.
__pve_rename_host: "{{ __pve_rename_members | first | default(inventory_hostname) }}"
