---
# Joins the nodes in __pve_batch. A member first adds them to its node list (admission), and then they join at the same time.
- name: Renew the nodes' locks and keys
  sddc.pve.pve_site:
    step: renew_lock_and_key
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
  when: __pve_batch != __pve_plan.batches | first
  register: __pve_join_key

- name: Admit the nodes to the cluster
  sddc.pve.pve_site:
    step: admit_batch
    plan: "{{ __pve_plan.full_plan }}"
    batch: "{{ __pve_batch }}"
    results_from: __pve_join_key
  delegate_to: "{{ __pve_plan.primary_host }}"
  run_once: true
  register: __pve_admission
  any_errors_fatal: true

- name: Join the cluster
  sddc.pve.pve_cluster_join:
    cluster_name: "{{ cluster_name }}"
    ssh_user: "{{ pve_join_ssh_user }}"
    password: "{{ pve_join_password if inventory_hostname in __pve_plan.needs_password else omit }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_join_timeout }}"
  vars:
    # The action plugin adds these arguments: the method, the links, and what the member has issued for this node.
    __pve_join_args: "{{ __pve_admission.join_args[inventory_hostname] }}"
  when: inventory_hostname in __pve_admission.join_args
  no_log: "{{ inventory_hostname in __pve_plan.needs_password }}"
  register: __pve_join_result
  # The following tasks roll back a failed join, and the host is marked as failed in the task that unlocks it.
  ignore_errors: true

- name: Stop anything left running by a failed join
  sddc.pve.pve_site:
    step: recover_failed_join
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
    only_this_host: true
    admissions: "{{ __pve_admission.shared_data }}"
    results_from: __pve_join_result
  when: __pve_join_result is failed or inventory_hostname in __pve_admission.failed_admissions
  register: __pve_failed_join
  ignore_errors: true

- name: Roll back failed joins and revoke credentials
  sddc.pve.pve_site:
    step: finish_batch
    plan: "{{ __pve_plan.full_plan }}"
    batch: "{{ __pve_batch }}"
    admissions: "{{ __pve_admission.shared_data }}"
    results_from: __pve_failed_join
  delegate_to: "{{ __pve_plan.primary_host }}"
  run_once: true
  register: __pve_plan
  any_errors_fatal: true
