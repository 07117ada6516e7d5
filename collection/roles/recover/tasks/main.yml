---
- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Complete the inventory with the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: read

- name: Check that a node answers
  ansible.builtin.assert:
    that: __pve_recover_reached | length > 0
    fail_msg: "no node of the group {{ pve_group }} can be reached"
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Diagnose the cluster
  sddc.pve.pve_cluster_recover:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    nodes: "{{ __pve_nodes_with_info }}"
    timeout: "{{ pve_recover_timeout }}"
  delegate_to: "{{ __pve_recover_reached | first }}"
  run_once: true
  register: __pve_diagnosis

- name: Show what is wrong and what to do
  ansible.builtin.debug:
    msg: "{{ __pve_recover_report }}"
  run_once: true

- name: Apply what is safe
  ansible.builtin.include_tasks: apply.yml
  when: pve_recover == 'apply' and __pve_diagnosis.diagnoses | length > 0
