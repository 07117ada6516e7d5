---
# Runs when the post-install script is pending, or when a member was offline while the cluster changed. Either can change the facts that the
# plan is based on, so the plan is recomputed afterwards.
- name: Check the nodes
  ansible.builtin.import_tasks: check.yml

- name: Prepare the nodes
  ansible.builtin.import_role:
    name: sddc.pve.node_prepare
    tasks_from: prepare

- name: Run the post-install script
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: post_install
  when: inventory_hostname in __pve_plan.hosts_by_step.run_script

- name: Copy the cluster's corosync.conf to members that were offline
  sddc.pve.pve_site:
    step: update_stale_member
    plan: "{{ __pve_plan.full_plan }}"
  when: inventory_hostname in __pve_plan.hosts_by_step.update_stale_member
  any_errors_fatal: true

- name: Recompute the plan
  ansible.builtin.include_tasks: plan.yml
  vars:
    __pve_is_replanning: true
