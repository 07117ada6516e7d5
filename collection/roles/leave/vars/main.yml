---
# The member that removes the nodes, and members that the play itself does not speak with, as with --limit.
__pve_leave_member_host: "{{ __pve_leave_plan.members | first }}"
__pve_leave_outside: "{{ __pve_leave_plan.members | reject('in', ansible_play_hosts_all) | list }}"

# Sentences about names that may be misspelt: there is nothing to do for them.
__pve_leave_unknown: >-
  {{ __pve_leave_look.clean | default([]) | intersect(__pve_inventory.unknown) | map('extract', __pve_inventory.unknown) | list }}

# What came of separating the node whose turn it is. With a result, it has shown that its corosync is stopped.
__pve_separation: "{{ hostvars[__pve_turn.host].__pve_left | default({}) if __pve_turn.host else {} }}"
# In check mode it is still a member, or the quorum device is still there, and no member would take it off the list.
__pve_leave_is_pretended: "{{ ansible_check_mode and (__pve_separation.changed | default(false) or __pve_leave_plan.device is string) }}"

# The results of the members that still accept a key of a removed node.
__pve_leave_open: "{{ __pve_leave_keys.results | selectattr('key_files', 'defined') | selectattr('key_files') | list }}"
