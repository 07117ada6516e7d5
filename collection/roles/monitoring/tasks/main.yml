---
- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info

- name: Complete the inventory with the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: read

- name: Export the metrics of the node
  ansible.builtin.include_tasks: exporter.yml
  when: pve_monitoring_state == 'present'

- name: Stop exporting the metrics of the node
  ansible.builtin.include_tasks: absent.yml
  when: pve_monitoring_state == 'absent'
