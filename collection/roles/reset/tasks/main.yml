---
- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_required_hosts: "{{ ansible_play_hosts_all }}"
    __pve_reason: >-
      They would be left in a cluster that has lost its other members. To remove only the reachable nodes, select them with --limit,
      provided that a majority of the members remains

# With `serial`, the first nodes would leave the cluster before the last ones have been checked.
- name: Check that all nodes are reset together
  ansible.builtin.assert:
    that: ansible_play_batch | length == ansible_play_hosts | length
    fail_msg: >-
      to dissolve a cluster, all of its nodes must be reset together: remove "serial" from the play
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Dissolve the whole cluster
  ansible.builtin.include_tasks: whole.yml
  when: __pve_reset_staying | length == 0

- name: Remove the nodes selected by --limit
  ansible.builtin.include_tasks: limited.yml
  when: __pve_reset_staying | length > 0
