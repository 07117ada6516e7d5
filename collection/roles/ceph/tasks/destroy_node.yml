---
- name: Remove Ceph from the node
  sddc.pve.pve_ceph_leave:
    cluster_name: "{{ cluster_name }}"
    fsid: "{{ pve_ceph_destroy }}"
    audit: "{{ pve_audit }}"
  when: __pve_name == __pve_ceph_leaving_node
  any_errors_fatal: true
