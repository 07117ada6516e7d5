---
- name: Diagnose the cluster
  sddc.pve.pve_cluster_recover:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    nodes: "{{ __pve_nodes_with_info }}"
    timeout: "{{ pve_recover_timeout }}"
    show: true
    playbook_command: "{{ __pve_recover_command }}"
  delegate_to: "{{ __pve_reachable | first }}"
  run_once: true
  register: __pve_first_diagnosis

- name: Apply the safe remedies
  ansible.builtin.include_tasks: apply.yml
  when: pve_recover == 'apply' and __pve_first_diagnosis.diagnoses | length > 0
