---
# Hosts of the group that the play leaves alone.
__pve_reset_staying: "{{ groups[pve_group] | difference(ansible_play_hosts_all) }}"
# With what disarming settles before a node is separated. With -e it is text.
__pve_reset_ignore: >-
  {{ [pve_reset_ignore] | flatten | join(',') | split(',') | map('trim') | select | list
  | union(['ha-active'] if pve_ha_disarm | bool else []) }}
