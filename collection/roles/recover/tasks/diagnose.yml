---
- name: Diagnose the cluster
  sddc.pve.pve_cluster_recover:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    nodes: "{{ __pve_nodes_with_info }}"
    timeout: "{{ pve_recover_timeout }}"
  delegate_to: "{{ __pve_reachable | first }}"
  run_once: true
  register: __pve_diagnosis

- name: Show the problems and their remedies
  ansible.builtin.debug:
    msg: "{{ __pve_recover_report }}"
  run_once: true

- name: Apply the safe remedies
  ansible.builtin.include_tasks: apply.yml
  when: pve_recover == 'apply' and __pve_diagnosis.diagnoses | length > 0
