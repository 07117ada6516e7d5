---
- name: Check that a node is specified
  ansible.builtin.assert:
    that: pve_maintenance | length > 0
    fail_msg: specify the node, for example with -e pve_maintenance=node3
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_may_be_offline: true
    __pve_reason: Guests are migrated to and from the other nodes, so run the playbook without --limit

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true
    __pve_requested_must_be_members: true
    __pve_requested_names: ["{{ pve_maintenance }}"]

- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity
  when: __pve_may_use_ha

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change: "{{ {('entering' if pve_maintenance_state == 'present' else 'ending') ~ '_maintenance': [__pve_serviced]} }}"
  when: __pve_may_use_ha

- name: Take the node out of service
  ansible.builtin.include_tasks: leave.yml
  when: pve_maintenance_state == 'present'

- name: Return the node to service
  ansible.builtin.include_tasks: return.yml
  when: pve_maintenance_state == 'absent'
