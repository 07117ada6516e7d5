---
# Your script is due, or a member was off while the cluster changed. Either may change what the plan was made of.
- name: Check the nodes
  ansible.builtin.import_tasks: check.yml

- name: Go ahead if every node passes
  sddc.pve.pve_site:
    step: judge
    plan: "{{ __pve_plan.document }}"
    after: [__pve_step, __pve_tried]
  run_once: true
  any_errors_fatal: true

- name: Prepare the nodes
  ansible.builtin.import_role:
    name: sddc.pve.node_prepare
    tasks_from: supply

- name: Run your script
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: post_install
  when: inventory_hostname in __pve_plan.acts.script

- name: Give the cluster's corosync.conf to members that were offline
  sddc.pve.pve_site:
    step: return
    plan: "{{ __pve_plan.document }}"
  when: inventory_hostname in __pve_plan.acts.return
  any_errors_fatal: true

- name: Plan again
  ansible.builtin.include_tasks: main.yml
  vars:
    __pve_plans_again: true
