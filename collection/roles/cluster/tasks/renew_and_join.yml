---
- name: Renew the nodes' locks and keys
  sddc.pve.pve_site:
    step: renew_lock_and_key
    plan: "{{ __pve_plan.plan_by_host[inventory_hostname] }}"
  register: __pve_step_result

- name: Join the next batch of nodes
  ansible.builtin.import_tasks: join.yml
