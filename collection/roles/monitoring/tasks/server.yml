---
- name: Check the monitoring host
  ansible.builtin.include_tasks: check.yml

- name: Remove Prometheus and Alertmanager
  ansible.builtin.include_tasks: server_absent.yml
  when: pve_monitoring_state == 'absent'

- name: Set up Prometheus and Alertmanager
  ansible.builtin.include_tasks: server_present.yml
  when: pve_monitoring_state == 'present'
