---
- name: Rename the members, and let the others follow
  any_errors_fatal: true
  block:
    - name: Rename one member at a time
      ansible.builtin.include_tasks: node.yml
      loop: "{{ __pve_rename_members | sddc.pve.collect(hostvars, '__pve_renaming.new_name') | list }}"
      loop_control:
        loop_var: __pve_current_host

    - name: Update the host names, host keys and statistics on every member
      sddc.pve.pve_rename:
        cluster_name: "{{ cluster_name }}"
        step: follow
        audit: "{{ pve_audit }}"

    - name: Update the targets of Prometheus
      ansible.builtin.include_role:
        name: sddc.pve.monitoring
        tasks_from: targets
      vars:
        __pve_target_changes: "{{ __pve_renaming.targets }}"
      when: inventory_hostname == __pve_rename_host and groups.monitoring | default([]) | length > 0

    - name: Remove the record of the change
      sddc.pve.pve_rename:
        cluster_name: "{{ cluster_name }}"
        step: finish
      when: inventory_hostname == __pve_rename_host

    - name: Validate the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        headline: The members have their new names, so put those in the inventory, but the cluster is not healthy.
        ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
        skip: [ceph, ha]
        timeout: "{{ pve_validate_timeout }}"
      register: __pve_final_validation
  always:
    - name: Summarise the unfinished run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          stopped: true
          modules: [sddc.pve.pve_rename]
          state: Only the members that are listed as renamed have their new names.
          next: Solve the problem reported above, then run the same command again with the same inventory.
      when: __pve_final_validation is not defined
      run_once: true
