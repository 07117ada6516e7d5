---
- name: Inspect the nodes and compute the plan
  ansible.builtin.import_tasks: plan.yml
  vars:
    __pve_roles: [inventory, node_prepare]

- name: Check that every node can use the package sources
  sddc.pve.pve_site:
    step: test_sources_and_password
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.test_sources_and_password
  any_errors_fatal: true

- name: Prepare the nodes
  ansible.builtin.import_tasks: prepare.yml

- name: Run the post-install script
  ansible.builtin.include_tasks: post_install.yml
  when: inventory_hostname in __pve_plan.hosts_by_step.run_script
