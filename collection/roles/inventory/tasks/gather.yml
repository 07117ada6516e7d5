---
# Gathers the node facts and reads the inventory. Most roles start with this file.
- name: Gather node facts
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: "{{ __pve_may_be_offline }}"

- name: Stop if no node is reachable
  ansible.builtin.fail:
    msg: no node in the group {{ pve_group }} is reachable
  run_once: true
  when: __pve_may_be_offline and not __pve_fallback_host and __pve_reachable | length == 0
  any_errors_fatal: true

- name: Read the inventory
  ansible.builtin.import_tasks: read.yml
