---
# Whether the joins make a pair with HA resources, which gets the quorum device that the inventory names.
__pve_adds_qdevice: >-
  {{ __pve_plan.needs_qdevice and pve_qdevice_state | default('present') == 'present' and
  (pve_qdevice_host is defined or groups[pve_qdevice_group | default('qnetd')] | default([]) | length > 0) }}
