---
- name: Finish or undo a join that was interrupted
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    state: recovered
    audit: "{{ pve_audit }}"
  when: inventory_hostname in __pve_reinstate_unended
  any_errors_fatal: true

- name: Gather the facts of the nodes again
  sddc.pve.pve_cluster_info:
  register: __pve_info
  any_errors_fatal: true
