---
- name: Renew the claims and the keys of the nodes
  sddc.pve.pve_site:
    step: renew
    plan: "{{ __pve_plan.own[inventory_hostname] }}"
  register: __pve_step

- name: Join the next nodes
  ansible.builtin.import_tasks: join.yml
