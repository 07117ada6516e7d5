---
# Only where the cluster is to change, or an earlier run was cut off.
- name: Check that root's password is given where joins need it
  ansible.builtin.assert:
    that: pve_join_password is defined
    fail_msg: >-
      pve_join_method={{ pve_join_method }} needs pve_join_password, root's password on the members: keep it in a vault, or use the method
      brokered, which needs none
    quiet: true
  when: __pve_is_forming and pve_join_method in ['api', 'expect']
  run_once: true
  any_errors_fatal: true

# What an earlier run began is ended before anybody judges the nodes by it.
- name: Finish or undo interrupted operations
  ansible.builtin.include_tasks: settle.yml
  when: __pve_unsettled | length > 0 and not ansible_check_mode

- name: Check the nodes before anything changes
  ansible.builtin.include_tasks: preflight.yml
  when: __pve_is_forming and __pve_unsettled | length == 0
