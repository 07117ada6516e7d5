---
- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info

- name: Complete the inventory with the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: read
