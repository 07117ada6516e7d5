---
# Everything that is only done where there is no cluster yet, or a node is to join it.
- name: Form the cluster
  block:
    - name: Claim the nodes
      ansible.builtin.include_tasks: claim.yml
      when: not ansible_check_mode

    # Another controller may have formed the cluster meanwhile.
    - name: Create the cluster if there is none
      ansible.builtin.include_tasks: create.yml
      when: __pve_is_forming

    # In check mode there may be no cluster yet.
    - name: Disarm high availability until the joins are over
      ansible.builtin.include_tasks: disarm.yml
      when:
        - __pve_plan.disarms_ha
        - not (ansible_check_mode and __pve_is_creating)

    - name: Join wave after wave
      ansible.builtin.include_tasks: join_wave.yml
      loop: "{{ __pve_plan.waves }}"
      loop_control:
        loop_var: __pve_planned_wave
      # In check mode it is armed still, and the member would refuse.
      when: not (ansible_check_mode and __pve_plan.disarms_ha)
  always:
    - name: Arm high availability again
      ansible.builtin.include_tasks: arm.yml
      when:
        - pve_ha_disarm | bool
        - not (ansible_check_mode and __pve_is_creating)

    - name: Release the nodes
      sddc.pve.pve_cluster_create:
        cluster_name: "{{ cluster_name }}"
        state: released
        claim: "{{ __pve_claim }}"
      when: __pve_claim is defined

# What the other members find wrong follows from it, and says less.
- name: Fail for a node that was lost in its join
  ansible.builtin.fail:
    msg: >-
      {{ __pve_lost | join(', ') }} could not be reached any more while joining {{ cluster_name }}, which may list the node already:
      bring it up and run this again to finish the join. If it is gone for good, playbooks/remove.yml removes it from
      the cluster
  when: __pve_lost | length > 0
  run_once: true
  any_errors_fatal: true
