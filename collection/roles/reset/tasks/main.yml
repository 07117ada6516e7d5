---
- name: Check that every node takes part
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: everyone
  vars:
    __pve_needed: "{{ ansible_play_hosts_all }}"
    __pve_why: >-
      it would be left with a cluster that has lost its members. To take the others out, run this with --limit on them, while most
      members stay

# In batches the first nodes would be gone before the last ones are looked at.
- name: Check that all nodes are reset at once
  ansible.builtin.assert:
    that: ansible_play_batch | length == ansible_play_hosts | length
    fail_msg: "Take \"serial\" out of the play: a cluster is taken apart on all of its nodes at once, or not at all"
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Take the whole cluster apart
  ansible.builtin.include_tasks: whole.yml
  when: __pve_reset_staying | length == 0

- name: Let the nodes of --limit leave
  ansible.builtin.include_tasks: limited.yml
  when: __pve_reset_staying | length > 0
