---
# For work that needs every host of the group, or those of __pve_needed. __pve_why says why.
- name: Check that every node takes part
  ansible.builtin.assert:
    that: __pve_missing | length == 0
    fail_msg: >-
      {{ __pve_missing | join(', ') }} {{ '' if __pve_may_be_off else "can't be reached or " }}is outside of --limit, and nothing has
      changed: {{ __pve_why }}
    quiet: true
  vars:
    __pve_missing: >-
      {{ __pve_needed | default(groups[pve_group]) | reject('in', ansible_play_hosts_all if __pve_may_be_off else ansible_play_hosts) | list }}
  run_once: true
  any_errors_fatal: true
