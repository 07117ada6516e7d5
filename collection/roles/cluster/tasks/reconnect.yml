---
- name: Close the connection
  ansible.builtin.meta: reset_connection

- name: Gather facts over a new connection
  sddc.pve.pve_cluster_info:
  register: __pve_info
