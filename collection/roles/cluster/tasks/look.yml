---
# Whether the cluster can be formed as the inventory has it: facts, inventory, plan, then what each node says against it. Changes
# nothing on any node but what an earlier run has left half done.
- name: Check the variables of the roles before anything changes
  ansible.builtin.validate_argument_spec:
    argument_spec: "{{ __pve_variables }}"
  # Ansible does so by itself for the main tasks of a role only, of which site.yml takes parts.
  any_errors_fatal: true

- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: __pve_info

- name: Complete the inventory with the facts of the nodes
  ansible.builtin.import_role:
    name: sddc.pve.inventory
    tasks_from: read

- name: Make a plan
  ansible.builtin.import_tasks: plan.yml

- name: Finish or undo interrupted operations, and check the nodes
  ansible.builtin.include_tasks: ready.yml
  when: __pve_is_forming or __pve_unsettled | length > 0
