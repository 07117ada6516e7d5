---
- name: Repair host keys and certificates
  sddc.pve.pve_site:
    step: trust
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    nodes: "{{ __pve_plan.nodes }}"
    # Ansible reuses open connections, and would otherwise not detect that new logins fail.
    disconnect: "{{ __pve_plan.phase == 'form' }}"
  when: inventory_hostname in __pve_plan.patience

- name: Validate the cluster from each member
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    nodes: "{{ __pve_plan.members }}"
    absent: "{{ __pve_plan.absent }}"
    skip: "{{ __pve_plan.not_validated }}"
    stable_for: "{{ __pve_plan.patience[inventory_hostname].stable_for }}"
    timeout: "{{ __pve_plan.patience[inventory_hostname].timeout }}"
  when: inventory_hostname in __pve_plan.patience
  register: __pve_step
  any_errors_fatal: true

- name: Compare the members' views of the cluster
  sddc.pve.pve_site:
    step: compare
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
    after: __pve_step
  when: inventory_hostname in __pve_plan.patience
  register: __pve_step
  any_errors_fatal: true
