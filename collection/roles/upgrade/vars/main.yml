---
# A list that is passed with -e arrives as a comma-separated string.
__pve_upgrade_requested: "{{ [pve_upgrade_nodes] | flatten | join(',') | split(',') | map('trim') | select | list }}"
__pve_upgrade_user_ignored: "{{ query('sddc.pve.ignored', 'maintenance', pve_maintenance_ignore) }}"
__pve_upgrade_accepted: "{{ query('sddc.pve.ignored', 'upgrade', pve_upgrade_accept) }}"
# Guests may migrate to a node that runs the new release, because their own node will also run it by the time they return. Nodes
# in maintenance are not powered off, because every member is validated before each reboot. The check network-at-boot covers pending-network.
__pve_upgrade_ignored: "{{ __pve_upgrade_user_ignored + ['release-forecast', 'maintenance-forecast', 'pending-network'] }}"
# The stage reached by each node whose upgrade was started by an earlier run.
__pve_upgrade_stages: "{{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_resumed.stage') }}"
__pve_controllers: >-
  {{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_resumed.is_controller') | dict2items | selectattr('value') | map(attribute='key') | list }}
__pve_upgrade_only_ceph: "{{ pve_upgrade_ceph | default('', true) | string | trim }}"
