---
# A list that is passed with -e arrives as a comma-separated string.
__pve_ha_ignored: "{{ [pve_ha_ignore] | flatten | join(',') | split(',') | map('trim') | select | list }}"
# The reasons why HA would not work, collected from all nodes.
__pve_ha_refusals: >-
  {{ ansible_play_hosts | map('extract', hostvars, ['__pve_ha_check', 'refusals']) | flatten | unique | list }}
