---
# With -e it is text.
__pve_upgrade_asked: "{{ [pve_upgrade_nodes] | flatten | join(',') | split(',') | map('trim') | select | list }}"
__pve_upgrade_forecasts: "{{ [pve_maintenance_ignore] | flatten | join(',') | split(',') | map('trim') | select | list }}"
__pve_upgrade_accepted: "{{ [pve_upgrade_accept] | flatten | join(',') | split(',') | map('trim') | select | list }}"
# Guests may go to a node of the new release: their own has it too when they come back.
__pve_upgrade_ignored: "{{ __pve_upgrade_forecasts + ['release-forecast'] }}"
# How far each node is whose upgrade an earlier run began.
__pve_upgrade_stages: "{{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_resumed.stage') }}"
__pve_upgrade_only_ceph: "{{ pve_upgrade_ceph | default('', true) | string | trim }}"
