---
# The role gathers facts from all nodes and computes one plan. The plan's `phase` says which of the following tasks comes next, and the
# rest of it says what each node does. The public modules check (check.yml), create (form_cluster.yml), join (join.yml) and validate
# (validate.yml). The pve_site steps between them do the planning and keep the nodes synchronised.
- name: Gather facts and compute the plan
  ansible.builtin.import_tasks: plan.yml

- name: Resume an interrupted run, and finish other work that must precede the checks
  ansible.builtin.include_tasks: resume.yml
  when: __pve_plan.phase in ['recover_operations', 'prepare_nodes', 'restore_qdevice']

- name: Check all nodes before any is changed
  ansible.builtin.include_tasks: check.yml
  when: __pve_plan.phase == 'form_cluster' or __pve_plan.hosts_by_step.test_sources_and_password | length > 0

- name: Bring the cluster to the planned state
  block:
    - name: Prepare the nodes, create the cluster and join the nodes to it
      ansible.builtin.include_tasks: form_cluster.yml
      when: __pve_plan.phase == 'form_cluster'

    - name: Prepare and validate the members if no node needs to join
      ansible.builtin.include_tasks: maintain_cluster.yml
      when: __pve_plan.phase == 'maintain_cluster'

    # If the previous task found a healthy cluster and changed nothing, all members have already compared their views.
    - name: Verify that the cluster is healthy
      ansible.builtin.include_tasks: validate.yml
      when: __pve_plan.phase == 'form_cluster' or not __pve_comparison.has_all_views
  always:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: summarise_run
        # If planning failed, the result has no `full_plan`, so the earlier plan is used.
        plan: "{{ __pve_plan.full_plan | default(__pve_checked_plan.full_plan) }}"
        results_from: [__pve_validation_result, __pve_comparison]
        predicted: "{{ __pve_predicted.protection | default(omit) if __pve_plan.change is defined else omit }}"
        risks_before: "{{ __pve_predicted.risks_before | default(omit) }}"
      # Any host that has not failed is a member.
      delegate_to: "{{ ansible_play_hosts | first | default(inventory_hostname) }}"
      run_once: true
