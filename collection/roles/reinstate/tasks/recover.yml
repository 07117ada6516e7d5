---
- name: Resume or roll back an interrupted join
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    state: recovered
    audit: "{{ pve_audit }}"
  when: inventory_hostname in __pve_reinstate_unfinished
  any_errors_fatal: true

- name: Gather node facts again
  sddc.pve.pve_cluster_info:
  register: __pve_info
  any_errors_fatal: true
