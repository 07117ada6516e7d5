---
- name: Check that every node can use the package sources
  sddc.pve.pve_site:
    step: test_sources_and_password
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.test_sources_and_password
  any_errors_fatal: true

- name: Maintain the existing cluster
  ansible.builtin.import_tasks: maintain_cluster.yml
