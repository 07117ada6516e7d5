---
__pve_ha_ignored: "{{ query('sddc.pve.ignored', 'ha', pve_ha_ignore) }}"
# The reasons why HA would not work, collected from all nodes.
__pve_ha_refusals: >-
  {{ ansible_play_hosts | map('extract', hostvars, ['__pve_ha_check', 'refusals']) | flatten | unique | list }}
