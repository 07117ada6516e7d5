---
- name: Check that every node can use the package sources
  sddc.pve.pve_site:
    step: try
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  when: inventory_hostname in __pve_plan.acts.try
  any_errors_fatal: true

- name: Maintain the existing cluster
  ansible.builtin.import_tasks: keep.yml
