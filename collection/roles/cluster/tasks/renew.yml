---
- name: Renew the nodes' locks and keys
  sddc.pve.pve_site:
    step: renew
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
  register: __pve_step

- name: Join the next batch of nodes
  ansible.builtin.import_tasks: join.yml
