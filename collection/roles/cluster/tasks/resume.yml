---
# An earlier run has left a creation or join unfinished. Each node is a member after this, or can join; only then is it checked.
- name: Finish or undo what an earlier run began
  block:
    - name: Disarm high availability meanwhile
      sddc.pve.pve_site:
        step: disarm
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.acts.disarm
      any_errors_fatal: true

    - name: Finish or undo the interrupted creation or join
      sddc.pve.pve_site:
        step: settle
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.acts.settle
  always:
    - name: Arm high availability again, unless quorum returns only with the next join
      sddc.pve.pve_site:
        step: arm
        plan: "{{ __pve_plan.own[inventory_hostname] }}"
      when: inventory_hostname in __pve_plan.acts.disarm
      # The member goes on trying, and it is armed after the joins.
      ignore_errors: true # noqa: ignore-errors

- name: Plan again
  ansible.builtin.include_tasks: main.yml
  vars:
    __pve_plans_again: true
