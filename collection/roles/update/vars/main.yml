---
__pve_due_nodes: "{{ __pve_update_plan.order }}"
# Whether the node that has just been updated is rebooted.
__pve_update_reboots: >-
  {{ __pve_updating in __pve_update_plan.must_reboot or
  __pve_updating in __pve_update_plan.may_reboot and hostvars[__pve_host_of[__pve_updating]].__pve_updated.reboot | default([]) | length > 0 }}
__pve_members: "{{ __pve_nodes | map(attribute='name') | list }}"
