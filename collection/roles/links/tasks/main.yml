---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: All members must have the same links

- name: Compare the links with the inventory
  sddc.pve.pve_cluster_links:
    cluster_name: "{{ cluster_name }}"
    hosts: "{{ __pve_hosts }}"
    link_networks: "{{ pve_links | default(omit) }}"
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  delegate_to: "{{ __pve_links_host }}"
  run_once: true
  register: __pve_links_plan
  changed_when: ansible_check_mode and __pve_links_plan.changed | default(false)
  any_errors_fatal: true

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ __pve_links_plan.msg }}"
  run_once: true

- name: Change the links
  ansible.builtin.include_tasks: change.yml
  when: __pve_links_plan.is_due

- name: Validate the cluster and its links
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: [ceph, ha]
    timeout: "{{ pve_validate_timeout }}"
  when: not ansible_check_mode and inventory_hostname in __pve_links_members
