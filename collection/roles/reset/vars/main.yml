---
# The hosts in the group that the play does not target.
__pve_reset_staying: "{{ groups[pve_group] | difference(ansible_play_hosts_all) }}"
# The refusals to ignore. If HA may be disarmed, they include ha-active, because HA is disarmed before a node is separated.
__pve_reset_ignore: "{{ query('sddc.pve.ignored', 'reset', pve_reset_ignore, ['ha-active'] if pve_ha_disarm | bool else []) }}"
