---
# The cluster is to be created, or nodes are to join it. Nothing changes before all nodes have passed their checks.
- name: Check the nodes
  ansible.builtin.import_tasks: check.yml

- name: Go ahead if every node passes and no other controller is at work
  sddc.pve.pve_site:
    step: judge
    plan: "{{ __pve_plan.document }}"
    after: [__pve_step, __pve_tried]
  delegate_to: "{{ __pve_plan.first }}"
  run_once: true
  register: __pve_checked
  # The claim of a controller that has died ends much sooner; one that is at its joins is waited for.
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
            tasks_from: supply

        - name: Claim the nodes
          sddc.pve.pve_site:
            step: claim
            plan: "{{ __pve_checked.own[inventory_hostname] }}"
            logs_in: "{{ inventory_hostname in __pve_checked.tries_password }}"
          register: __pve_step
          any_errors_fatal: true

        - name: Measure corosync's links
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

        # Where a task with run_once fails directly in the outer block, Ansible runs `always` for its own host only.
        - name: Decide once for all nodes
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

        - name: Join wave after wave
          # No join has failed before the first wave. A quorum device goes before it, and is settled after the last one.
          ansible.builtin.include_tasks: "{{ 'device' if not __pve_wave else 'wave' if __pve_wave_index else __pve_first_wave }}.yml"
          loop: "{{ __pve_plan.waves + ([[]] if __pve_plan.device is defined else []) }}"
          loop_control:
            loop_var: __pve_wave
            index_var: __pve_wave_index
          vars:
            __pve_first_wave: "{{ 'pause' if __pve_plan.device is defined else 'join' }}"
      always:
        - name: Release the nodes
          sddc.pve.pve_site:
            step: release
            # A plan that has failed has no parts.
            plan: "{{ (__pve_plan.own | default(__pve_checked.own))[inventory_hostname] }}"

    - name: Prove that the cluster is healthy
      ansible.builtin.import_tasks: validate.yml
  always:
    - name: Summarise the run
      ansible.builtin.import_tasks: summarise.yml
