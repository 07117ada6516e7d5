---
- name: Record the nodes that remain to be removed
  ansible.builtin.set_fact:
    __pve_leave_remaining: "{{ __pve_leave_names }}"
    __pve_leave_lacks_device: "{{ __pve_leave_plan.adds_device and inventory_hostname in __pve_leave_members }}"

- name: Remove the nodes while HA is disarmed
  block:
    - name: Disarm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        lifetime: "{{ __pve_leave_plan.lifetime }}"
        audit: "{{ pve_audit }}"
      delegate_to: "{{ __pve_leave_member_host }}"
      run_once: true
      when: __pve_leave_plan.disarm
      any_errors_fatal: true

    - name: Remove the nodes while the quorum device is paused
      block:
        - name: Remove the quorum device temporarily
          ansible.builtin.include_role:
            name: sddc.pve.qdevice
            tasks_from: pause
          when: __pve_leave_plan.device is string

        - name: Separate the nodes that could otherwise form a second cluster
          ansible.builtin.include_tasks: separate.yml
          loop: "{{ __pve_leave_plan.turns | selectattr('name', 'in', __pve_leave_plan.separated_first) | list }}"
          loop_control:
            loop_var: __pve_removal
            label: "{{ __pve_removal.name }}"
          when: not ansible_check_mode

        - name: Remove one node at a time
          ansible.builtin.include_tasks: node.yml
          loop: "{{ __pve_leave_plan.turns }}"
          loop_control:
            loop_var: __pve_removal
            label: "{{ __pve_removal.name }}"
      always:
        - name: Restore the quorum device if the cluster needs one
          ansible.builtin.include_role:
            name: sddc.pve.qdevice
            tasks_from: resume
          # If the nodes rejoin, the cluster role restores the device afterwards.
          when: __pve_leave_plan.device is string and not __pve_leave_returns | default(false)

    - name: Add the quorum device
      when: __pve_leave_plan.adds_device and inventory_hostname in __pve_leave_members and not ansible_check_mode
      block:
        - name: Query the remaining members
          sddc.pve.pve_cluster_info:
          register: __pve_leave_info
          any_errors_fatal: true

        - name: Pass the facts to the qdevice role
          ansible.builtin.set_fact:
            __pve_info: "{{ __pve_leave_info }}"

        - name: Set up the quorum device
          ansible.builtin.include_role:
            name: sddc.pve.qdevice
            tasks_from: present
          vars:
            __pve_qdevice_is_step: true

        - name: Record that the cluster has its quorum device
          ansible.builtin.set_fact:
            __pve_leave_lacks_device: false
  always:
    - name: Report that the quorum device is missing
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_cluster_member]
          stopped: true
          state: the nodes were removed, but the quorum device is missing, so the failure of one node may take down the whole cluster
          next: Correct the problem reported above, remove the nodes from the inventory, and run sddc.pve.qdevice at once.
      when:
        - __pve_leave_lacks_device and inventory_hostname == __pve_leave_member_host
        - __pve_leave_remaining | length == 0 and not ansible_check_mode

    - name: Report where the removal has stopped
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_cluster_reset, sddc.pve.pve_cluster_member]
          stopped: true
          state: "not completely removed: {{ __pve_leave_remaining | join(', ') }}"
          next: Correct the problem reported above, then run the same command again, which finishes the removal.
      run_once: true
      when: __pve_leave_remaining | length > 0 and not ansible_check_mode

    # This also re-arms HA if an interrupted run left it disarmed.
    - name: Re-arm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        state: absent
      delegate_to: "{{ __pve_leave_member_host }}"
      run_once: true
      when: pve_ha_disarm | bool
