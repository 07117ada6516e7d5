---
- name: Check that nodes are specified
  ansible.builtin.assert:
    that: __pve_reinstate | length > 0
    fail_msg: specify the reinstalled nodes, for example with sddc.pve.reinstate -e pve_reinstate=node3
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Rejoin the members
  ansible.builtin.import_tasks: members.yml
  vars:
    __pve_reinstated: "{{ __pve_reinstate }}"

# An unfinished operation would make the subsequent validation fail.
- name: Finish the work of an interrupted run
  ansible.builtin.include_tasks: workload.yml
  when:
    - __pve_guest_hold.root_keys is defined and not ansible_check_mode
    - __pve_info.info.operation.kind | default('') in ['ceph', 'start']
