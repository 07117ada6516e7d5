---
# Runs when the cluster must be created or nodes must join it, after all nodes have passed their checks. The nodes are locked against other
# controllers, and the plan is confirmed under that lock.
- name: Form the cluster
  block:
    - name: Prepare the nodes
      ansible.builtin.import_role:
        name: sddc.pve.node_prepare
        tasks_from: prepare

    - name: Lock the nodes
      sddc.pve.pve_site:
        step: lock_node
        plan: "{{ __pve_checked_plan.plan_by_host[inventory_hostname] }}"
        test_login: "{{ inventory_hostname in __pve_checked_plan.tests_login }}"
      register: __pve_lock_result
      any_errors_fatal: true

    - name: Measure the corosync links
      sddc.pve.pve_site:
        step: measure_links
        plan: "{{ __pve_checked_plan.plan_by_host[inventory_hostname] }}"
        results_from: __pve_lock_result
      register: __pve_probe_result
      any_errors_fatal: true

    - name: Check the prepared nodes
      sddc.pve.pve_site:
        step: reinspect_node
        plan: "{{ __pve_checked_plan.plan_by_host[inventory_hostname] }}"
        peers: "{{ __pve_checked_plan.peers }}"
        only_this_host: true
        results_from: __pve_probe_result
        roles: [inventory, cluster]
      register: __pve_info
      any_errors_fatal: true

    # This extra block is needed because, if a run_once task fails directly in the outer block, Ansible runs `always` only for the host
    # that ran the task.
    - name: Plan once for all nodes
      block:
        - name: Confirm the plan
          sddc.pve.pve_site:
            step: compute_plan
            plan: "{{ __pve_checked_plan.full_plan }}"
            hosts: "{{ __pve_hosts }}"
            results_from: __pve_info
          run_once: true
          register: __pve_plan
          any_errors_fatal: true

    - name: Create the cluster
      sddc.pve.pve_cluster_create:
        cluster_name: "{{ cluster_name }}"
        links: "{{ __pve_plan.create_args.links }}"
        nodeid: "{{ __pve_plan.create_args.nodeid | default(omit) }}"
        votes: "{{ __pve_plan.create_args.votes | default(omit) }}"
        token_coefficient: "{{ pve_token_coefficient | default(omit) }}"
        claim: "{{ __pve_plan.create_args.claim }}"
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_create_timeout }}"
      when: inventory_hostname in __pve_plan.hosts_by_step.create_cluster
      any_errors_fatal: true

    - name: Remove the quorum device for the duration of the joins
      ansible.builtin.include_tasks: pause_qdevice.yml
      when: __pve_plan.qdevice_outcome is defined and __pve_plan.batches | length > 0

    - name: Join the nodes in batches
      ansible.builtin.include_tasks: join_batch.yml
      loop: "{{ __pve_plan.batches }}"
      loop_control:
        loop_var: __pve_planned_batch

    - name: Restore the quorum device if the cluster needs one
      ansible.builtin.include_role:
        name: sddc.pve.qdevice
        tasks_from: resume
      when: __pve_plan.qdevice_outcome is defined

    - name: Add the quorum device that the pair needs
      ansible.builtin.include_role:
        name: sddc.pve.qdevice
      vars:
        __pve_qdevice_is_step: true
      when: __pve_adds_qdevice and not __pve_plan.has_failed_join and not ansible_check_mode
  always:
    - name: Unlock the nodes
      sddc.pve.pve_site:
        step: unlock_node
        # If planning failed, the result has no `plan_by_host`, so the earlier plan is used.
        plan: "{{ (__pve_plan.plan_by_host | default(__pve_checked_plan.plan_by_host))[inventory_hostname] }}"
