---
- name: Compare the links with the inventory
  sddc.pve.pve_cluster_links:
    cluster_name: "{{ cluster_name }}"
    hosts: "{{ __pve_hosts }}"
    link_networks: "{{ pve_links | default(omit) }}"
    reconnect: "{{ __pve_links_may_reconnect }}"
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
