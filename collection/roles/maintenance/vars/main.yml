---
# The actual name of the node, regardless of how the user specified it.
__pve_serviced: "{{ __pve_found[pve_maintenance] | default('') }}"
# The refusals that are ignored for this node, even if another node reports them.
__pve_serviced_ignored: "{{ query('sddc.pve.ignored', 'maintenance', pve_maintenance_ignore, about=__pve_serviced) }}"
# The roles update and upgrade set __pve_updating. They leave a node in the state in which they found it.
__pve_is_temporary: "{{ __pve_updating is defined }}"
