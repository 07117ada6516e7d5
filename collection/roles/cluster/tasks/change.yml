---
- name: Bring back members that were off while the cluster changed
  ansible.builtin.include_tasks: return.yml
  when: __pve_plan.behind | length > 0

- name: Show the plan's notes on the unchanged cluster
  ansible.builtin.debug:
    msg: "{{ __pve_plan.notes }}"
  when: not __pve_is_forming and __pve_plan.notes | length > 0
  run_once: true

- name: Form the cluster
  ansible.builtin.include_tasks: form.yml
  when: __pve_is_forming
