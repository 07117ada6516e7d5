---
# What an earlier run began and did not end: the node is a member after this, or can join. Only then is there a plan to follow.
- name: Finish or undo the interrupted creation
  sddc.pve.pve_cluster_create:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_create_timeout }}"
  when:
    - __pve_info.info.operation is mapping
    - __pve_info.info.operation.kind == 'create'
    - __pve_info.info.state == 'member'

- name: Finish or undo interrupted joins
  block:
    - name: Disarm high availability until they are finished or undone
      ansible.builtin.include_tasks: disarm.yml
      when: __pve_plan.disarms_ha

    - name: Finish or undo the interrupted join
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        state: settled
        timeout: "{{ pve_join_timeout }}"
      when:
        - __pve_info.info.operation is mapping
        - __pve_info.info.operation.kind == 'join'
  always:
    - name: Arm high availability again, unless quorum comes back with the next join only
      ansible.builtin.include_tasks:
        file: arm.yml
        apply:
          # The member goes on trying, and it is armed after the joins.
          ignore_errors: true
      when: __pve_plan.disarms_ha

- name: Gather the facts of the nodes once more
  sddc.pve.pve_cluster_info:
  register: __pve_info

- name: Plan once more
  ansible.builtin.include_tasks: plan.yml
