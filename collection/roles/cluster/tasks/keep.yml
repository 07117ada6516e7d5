---
# No node is to join.
- name: Check that every node can have the package sources
  sddc.pve.pve_site:
    step: check
    plan: "{{ __pve_plan.document }}"
  when: inventory_hostname in __pve_plan.acts.check
  any_errors_fatal: true

- name: Prepare the nodes
  ansible.builtin.import_role:
    name: sddc.pve.node_prepare
    tasks_from: supply

- name: Prove that the cluster is healthy
  ansible.builtin.import_tasks: validate.yml
