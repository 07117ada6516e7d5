---
# With -e it is text.
__pve_ha_ignored: "{{ [pve_ha_ignore] | flatten | join(',') | split(',') | map('trim') | select | list }}"
# What speaks against it on any node.
__pve_ha_refusals: >-
  {{ ansible_play_hosts | map('extract', hostvars, ['__pve_ha_look', 'refusals']) | flatten | unique | list }}
