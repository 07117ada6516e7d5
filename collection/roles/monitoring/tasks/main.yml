---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  when: not __pve_is_gathered | default(false)

- name: Export the node's metrics
  ansible.builtin.include_tasks: exporter.yml
  when: pve_monitoring_state == 'present'

- name: Stop exporting the node's metrics
  ansible.builtin.include_tasks: absent.yml
  when: pve_monitoring_state == 'absent'
