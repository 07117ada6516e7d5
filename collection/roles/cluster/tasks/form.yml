---
# Runs when the cluster must be created or nodes must join it. Nothing is changed until all nodes have passed their checks.
- name: Check the nodes
  ansible.builtin.import_tasks: check.yml

- name: Confirm that all nodes passed and no other controller is active
  sddc.pve.pve_site:
    step: judge
    plan: "{{ __pve_plan.document }}"
    after: [__pve_step, __pve_tried]
  delegate_to: "{{ __pve_plan.first }}"
  run_once: true
  register: __pve_checked
  # The retries are long enough to wait for another controller that is joining nodes. The lock of a controller that has died expires much
  # sooner.
  until: not __pve_checked.claimed_by_another | default(false)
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
            step: claim
            plan: "{{ __pve_checked.own[inventory_hostname] }}"
            logs_in: "{{ inventory_hostname in __pve_checked.tries_password }}"
          register: __pve_step
          any_errors_fatal: true

        - name: Measure the corosync links
          sddc.pve.pve_site:
            step: measure
            plan: "{{ __pve_checked.own[inventory_hostname] }}"
            after: __pve_step
          register: __pve_step
          any_errors_fatal: true

        - name: Check the prepared nodes
          sddc.pve.pve_site:
            step: recheck
            plan: "{{ __pve_checked.own[inventory_hostname] }}"
            peers: "{{ __pve_checked.peers }}"
            only_own: true
            after: __pve_step
            roles: [inventory, cluster]
          register: __pve_info
          any_errors_fatal: true

        # This extra block is needed because, if a run_once task fails directly in the outer block, Ansible runs `always` only for the host
        # that ran the task.
        - name: Plan once for all nodes
          block:
            - name: Confirm the plan
              sddc.pve.pve_site:
                step: plan
                plan: "{{ __pve_checked.document }}"
                hosts: "{{ __pve_hosts }}"
                after: __pve_info
              run_once: true
              register: __pve_plan
              any_errors_fatal: true

        - name: Create the cluster
          sddc.pve.pve_cluster_create:
            cluster_name: "{{ cluster_name }}"
            links: "{{ __pve_plan.creation.links }}"
            nodeid: "{{ __pve_plan.creation.nodeid | default(omit) }}"
            votes: "{{ __pve_plan.creation.votes | default(omit) }}"
            token_coefficient: "{{ pve_token_coefficient | default(omit) }}"
            claim: "{{ __pve_plan.creation.claim }}"
            audit: "{{ pve_audit }}"
            timeout: "{{ pve_create_timeout }}"
          when: inventory_hostname in __pve_plan.acts.create
          any_errors_fatal: true

        - name: Join the nodes in batches
          # The first batch skips wave.yml, because no join can have failed yet. A quorum device is removed before the first batch and, if
          # it is still needed, restored after the last one.
          ansible.builtin.include_tasks: "{{ 'device' if not __pve_wave else 'wave' if __pve_wave_index else __pve_first_wave }}.yml"
          loop: "{{ __pve_plan.waves + ([[]] if __pve_plan.device is defined else []) }}"
          loop_control:
            loop_var: __pve_wave
            index_var: __pve_wave_index
          vars:
            __pve_first_wave: "{{ 'pause' if __pve_plan.device is defined else 'join' }}"
      always:
        - name: Unlock the nodes
          sddc.pve.pve_site:
            step: release
            # If planning failed, the result has no per-host parts, so the earlier plan is used.
            plan: "{{ (__pve_plan.own | default(__pve_checked.own))[inventory_hostname] }}"

    - name: Verify that the cluster is healthy
      ansible.builtin.import_tasks: validate.yml
  always:
    - name: Summarise the run
      ansible.builtin.import_tasks: summarise.yml
