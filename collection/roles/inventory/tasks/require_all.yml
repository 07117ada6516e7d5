---
# Fails unless the play includes every host in the group, or every host in __pve_required_hosts if that is set. __pve_reason is the sentence that
# explains the requirement to the user.
- name: Check that all nodes are in the play
  ansible.builtin.assert:
    that: __pve_missing | length == 0
    fail_msg: >-
      nothing was changed, because some nodes are {{ '' if __pve_may_be_offline else 'unreachable or ' }}excluded by --limit
      ({{ __pve_missing | join(', ') }}). {{ __pve_reason }}
    quiet: true
  vars:
    __pve_missing: >-
      {{ __pve_required_hosts | default(groups[pve_group]) | reject('in', ansible_play_hosts_all if __pve_may_be_offline else ansible_play_hosts) | list }}
  run_once: true
  any_errors_fatal: true
