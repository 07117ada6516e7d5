---
# Runs when the cluster must be created or nodes must join it. Nothing is changed until all nodes have passed their checks.
- name: Check the nodes
  ansible.builtin.import_tasks: check.yml

- name: Confirm that all nodes passed and no other controller is active
  sddc.pve.pve_site:
    step: evaluate_checks
    plan: "{{ __pve_plan.full_plan }}"
    results_from: [__pve_step_result, __pve_test_result]
  delegate_to: "{{ __pve_plan.first_host }}"
  run_once: true
  register: __pve_checked_plan
  # The retries allow enough time for another controller to finish joining nodes. The lock of a controller that has died expires much
  # sooner.
  until: not __pve_checked_plan.claimed_by_another | default(false)
  retries: 300
  delay: 2
  any_errors_fatal: true

- name: Form and validate the cluster
  block:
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
          register: __pve_step_result
          any_errors_fatal: true

        - name: Measure the corosync links
          sddc.pve.pve_site:
            step: measure_links
            plan: "{{ __pve_checked_plan.plan_by_host[inventory_hostname] }}"
            results_from: __pve_step_result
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

        - name: Join the nodes in batches
          # The first batch skips split_batch.yml, because no join can have failed yet. A quorum device is removed before the first batch
          # and, if it is still needed, restored after the last one.
          ansible.builtin.include_tasks: "{{ 'restore_qdevice' if not __pve_batch else 'split_batch' if __pve_batch_index else __pve_first_batch_tasks }}.yml"
          loop: "{{ __pve_plan.batches + ([[]] if __pve_plan.qdevice_outcome is defined else []) }}"
          loop_control:
            loop_var: __pve_batch
            index_var: __pve_batch_index
          vars:
            __pve_first_batch_tasks: "{{ 'pause_qdevice' if __pve_plan.qdevice_outcome is defined else 'join' }}"
      always:
        - name: Unlock the nodes
          sddc.pve.pve_site:
            step: unlock_node
            # If planning failed, the result has no `plan_by_host`, so the earlier plan is used.
            plan: "{{ (__pve_plan.plan_by_host | default(__pve_checked_plan.plan_by_host))[inventory_hostname] }}"

    - name: Verify that the cluster is healthy
      ansible.builtin.import_tasks: validate.yml
  always:
    - name: Summarise the run
      ansible.builtin.import_tasks: summarise.yml
