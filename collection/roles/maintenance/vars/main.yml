---
# The actual name of the node, whichever name the user gave.
__pve_serviced: "{{ __pve_found[pve_maintenance] | default('') }}"
