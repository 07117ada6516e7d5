---
- name: Renew the locks
  ansible.builtin.import_tasks: lock.yml

- name: Separate the node over its own connection
  sddc.pve.pve_cluster_reset:
    confirm: "{{ cluster_name }}"
    scope: leaving
    guests: "{{ pve_leave_guests }}"
    moving_guests: "{{ __pve_leave_plan.moving }}"
    ignore: "{{ __pve_leave_plan.separation_ignores }}"
    timeout: "{{ pve_leave_timeout }}"
  register: __pve_left
  when: inventory_hostname == __pve_removal.host
  any_errors_fatal: true
