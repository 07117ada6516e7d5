---
- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Export the metrics of the node
  ansible.builtin.include_tasks: exporter.yml
  when: pve_monitoring_state == 'present'

- name: Stop exporting the metrics of the node
  ansible.builtin.include_tasks: absent.yml
  when: pve_monitoring_state == 'absent'
