---
__pve_due_nodes: "{{ __pve_update_plan.order }}"
# The reasons why the node that is being updated needs a reboot. The list is empty if it needs none.
__pve_reboot_reasons: "{{ hostvars[__pve_host_of[__pve_updating]].__pve_updated.reboot | default([]) }}"
__pve_members: "{{ __pve_nodes | map(attribute='name') | list }}"
