---
# Whether the joins make a pair with HA resources, which gets the quorum device that the inventory names.
__pve_adds_qdevice: "{{ __pve_plan.makes_ha_pair and __pve_has_qnetd }}"
