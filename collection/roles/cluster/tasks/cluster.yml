---
# After the look: makes the cluster what the plan says, and proves it.
- name: Form the cluster and prove that it is healthy
  block:
    - name: Change the cluster as planned
      ansible.builtin.include_tasks: change.yml
      when: __pve_is_forming or (__pve_plan.behind + __pve_plan.notes) | length > 0

    - name: Repair host keys, root's keys and certificates of the members
      ansible.builtin.import_tasks: trust.yml
      when:
        - pve_trust | bool
        - __pve_name in __pve_expected
        - not (ansible_check_mode and __pve_is_forming)

    # Ansible keeps connections open, and would not notice that nobody gets in any more.
    - name: Verify access over new connections
      ansible.builtin.include_tasks: reconnect.yml
      when: __pve_is_forming and not ansible_check_mode

    - name: Validate the cluster
      ansible.builtin.import_tasks: validate.yml
      when: not (ansible_check_mode and __pve_is_forming)
  always:
    - name: Fail for a node that did not join
      ansible.builtin.fail:
        msg: >-
          {{ __pve_name }} did not join {{ cluster_name }}: {{ __pve_join_failure }}
          (undoing the join: {{ __pve_withdrawn }})
      when: __pve_join_failure is defined
