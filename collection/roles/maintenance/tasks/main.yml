---
- name: Check that a node is named
  ansible.builtin.assert:
    that: pve_maintenance | length > 0
    fail_msg: Name the node, as in -e pve_maintenance=node3
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check that every node takes part
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: everyone
  vars:
    __pve_may_be_off: true
    __pve_why: the other nodes take guests, and give them back. Run this without --limit

- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_off: true
    __pve_asked_are_members: true
    __pve_asked: ["{{ pve_maintenance }}"]

- name: Take the node out of service
  ansible.builtin.include_tasks: leave.yml
  when: pve_maintenance_state == 'present'

- name: Return the node to service
  ansible.builtin.include_tasks: return.yml
  when: pve_maintenance_state == 'absent'
