---
- name: Check that a node is named, and that no node is excluded
  ansible.builtin.assert:
    that:
      - pve_maintenance | length > 0
      - groups[pve_group] | difference(ansible_play_hosts_all) | length == 0
    fail_msg: >-
      {{ 'Name the node, as in -e pve_maintenance=node3' if not pve_maintenance else
      'run this without --limit: the other nodes take guests, and give them back' }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Complete the inventory with the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: read
  vars:
    __pve_asked: ["{{ pve_maintenance }}"]

- name: Check that the node is a member and can be reached
  ansible.builtin.assert:
    that: __pve_serviced_info.state | default('') == 'member'
    fail_msg: >-
      {{ pve_maintenance }} {{ 'is not a quorate member of ' ~ cluster_name if __pve_serviced_info else "can't be reached" }}, and
      nothing has changed: playbooks/recover.yml says what is wrong
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Take the node out of service
  ansible.builtin.include_tasks: leave.yml
  when: pve_maintenance_state == 'present'

- name: Return the node to service
  ansible.builtin.include_tasks: return.yml
  when: pve_maintenance_state == 'absent'
