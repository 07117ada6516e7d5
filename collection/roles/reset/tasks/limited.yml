---
- name: Gather facts from the remaining nodes
  sddc.pve.pve_cluster_info:
  delegate_to: "{{ item }}"
  loop: "{{ __pve_reset_staying }}"
  register: __pve_reset_found
  ignore_unreachable: true
  # run_once is not used, because it would end the play if one of these nodes were unreachable.
  when: inventory_hostname == ansible_play_hosts | first

- name: Pass the facts to the leave role
  ansible.builtin.set_fact:
    __pve_info: "{{ __pve_reset_found.results | selectattr('item', 'equalto', item) | first }}"
  delegate_to: "{{ item }}"
  delegate_facts: true
  loop: "{{ __pve_reset_staying }}"
  when: inventory_hostname == ansible_play_hosts | first

- name: Determine the name of the cluster
  ansible.builtin.import_role:
    name: sddc.pve.inventory
    tasks_from: name

- name: Check that the confirmation matches the cluster name
  ansible.builtin.assert:
    that: pve_reset_confirm == cluster_name
    fail_msg: pve_reset_confirm is {{ pve_reset_confirm }}, but these nodes belong to {{ cluster_name }}
    quiet: true
  vars:
    # If the name is still unknown, no remaining member has responded, and the leave role refuses to continue.
    __pve_new_cluster_name: "{{ pve_reset_confirm }}"
  run_once: true
  any_errors_fatal: true

- name: Gather facts from the selected nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Determine whether the selected nodes have a cluster of their own
  sddc.pve.pve_reset_plan_info:
    cluster_name: "{{ pve_reset_confirm }}"
    hosts: "{{ __pve_hosts }}"
    selected: "{{ ansible_play_hosts_all }}"
  delegate_to: "{{ __pve_reachable | first | default(inventory_hostname) }}"
  register: __pve_reset_selection
  when: __pve_reachable | length > 0
  run_once: true
  any_errors_fatal: true

- name: Dissolve the cluster of the selected nodes
  ansible.builtin.include_tasks: whole.yml
  when: __pve_reset_selection.is_separate | default(false)

# Otherwise the cluster would still expect the votes of these nodes, and would accept the nodes again when they start.
- name: Remove the nodes from the cluster
  ansible.builtin.include_role:
    name: sddc.pve.leave
  when: not __pve_reset_selection.is_separate | default(false)
  vars:
    pve_leave_nodes: "{{ ansible_play_hosts_all }}"
    pve_leave_reachable: true
    pve_leave_guests: "{{ pve_reset_guests }}"
    pve_leave_timeout: "{{ pve_reset_timeout }}"
