---
# How most roles begin.
- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: "{{ __pve_may_be_off }}"

- name: Stop if no node answers
  ansible.builtin.fail:
    msg: no node of the group {{ pve_group }} can be reached
  run_once: true
  when: __pve_may_be_off and not __pve_stand_in and __pve_answering | length == 0
  any_errors_fatal: true

- name: Read the inventory
  ansible.builtin.import_tasks: read.yml
