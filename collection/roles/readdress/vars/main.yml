---
# The hosts that are cluster members. The inventory may also contain nodes that have not joined yet.
__pve_readdress_members: "{{ ansible_play_hosts_all | sddc.pve.collect(hostvars, '__pve_info.info.cluster.name') | list }}"
# The member that changes what all members share.
__pve_readdress_host: "{{ __pve_readdress_members | first | default(inventory_hostname) }}"
__pve_new_addresses: "{{ groups[pve_group] | sddc.pve.collect(hostvars, 'pve_new_address') }}"
__pve_moving_hosts: "{{ __pve_readdress_members | select('in', __pve_new_addresses) | list }}"
__pve_own_gateway: "{{ pve_new_gateway | default(omit) if pve_new_address is defined else omit }}"
__pve_link_networks: "{{ pve_links | default({}) | dict2items | map(attribute='value') | list }}"
# The name under which the controller's known_hosts has this node (ssh(1), "SSH_KNOWN_HOSTS FILE FORMAT" in sshd(8)).
__pve_known_as: "{{ __pve_old_host if ansible_port | default(22, true) | int == 22 else '[' ~ __pve_old_host ~ ']:' ~ ansible_port }}"
