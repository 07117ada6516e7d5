---
# The hosts that are in the cluster: the inventory may have nodes that join later.
__pve_links_members: "{{ ansible_play_hosts_all | sddc.pve.collect(hostvars, '__pve_info.info.cluster.name') | list }}"
# The one that changes the links.
__pve_links_host: "{{ __pve_links_members | first | default(inventory_hostname) }}"
