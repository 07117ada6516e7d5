---
# The actual name of the node, regardless of how the user specified it.
__pve_serviced: "{{ __pve_found[pve_maintenance] | default('') }}"
