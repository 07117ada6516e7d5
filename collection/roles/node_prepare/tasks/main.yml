---
- name: Look at the nodes and make the plan
  ansible.builtin.import_tasks: look.yml
  vars:
    __pve_roles: [inventory, node_prepare]

- name: Check that every node can have the package sources
  sddc.pve.pve_site:
    step: try
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  when: inventory_hostname in __pve_plan.acts.try
  any_errors_fatal: true

- name: Prepare the nodes
  ansible.builtin.import_tasks: supply.yml

- name: Run your script
  ansible.builtin.include_tasks: post_install.yml
  when: inventory_hostname in __pve_plan.acts.script
