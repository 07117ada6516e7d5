---
- name: Move the members while HA is disarmed
  any_errors_fatal: true
  block:
    - name: Disarm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        lifetime: "{{ [pve_links_timeout | int + 300 * __pve_readdress_members | length, 3600] | min }}"
        audit: "{{ pve_audit }}"
      when: inventory_hostname == __pve_readdress_host

    - name: Add the new addresses and verify them
      ansible.builtin.import_tasks: add.yml

    - name: Remove the new addresses again if they do not work
      ansible.builtin.include_tasks: cancel.yml
      when: __pve_readdress_members | sddc.pve.collect(hostvars, '__pve_verification.is_verified') | length < __pve_readdress_members | length

    - name: Measure the new corosync links
      ansible.builtin.include_role:
        name: sddc.pve.links
        tasks_from: measure
      when: pve_probe | bool and __pve_links_plan.new_links | length > 1

    - name: Move the corosync links
      sddc.pve.pve_cluster_links:
        cluster_name: "{{ cluster_name }}"
        hosts: "{{ __pve_move.link_hosts }}"
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_links_timeout }}"
      when: inventory_hostname == __pve_readdress_host

    - name: Switch one member at a time to the new addresses
      ansible.builtin.include_tasks: switch.yml
      loop: "{{ __pve_readdress_members }}"
      loop_control:
        loop_var: __pve_current_host

    - name: Update the targets of Prometheus
      ansible.builtin.include_role:
        name: sddc.pve.monitoring
        tasks_from: targets
      vars:
        __pve_target_changes: "{{ __pve_move.targets }}"
      when: inventory_hostname == __pve_readdress_host and groups.monitoring | default([]) | length > 0

    - name: Verify the cluster and its migration logins at the new addresses
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        headline: The members use their new addresses, but keep the old ones until you solve these problems and run sddc.pve.readdress again.
        ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
        # The check no-remnants would report this very change.
        skip: [ceph, ha, no-remnants]
        timeout: "{{ pve_validate_timeout }}"

    - name: Remove the old address and change the gateway of one member at a time
      ansible.builtin.include_tasks: network.yml
      loop: "{{ __pve_moving_hosts }}"
      loop_control:
        loop_var: __pve_current_host
      vars:
        __pve_stage: new_only

    - name: Close the ports for the old addresses
      ansible.builtin.include_role:
        name: sddc.pve.node_prepare
        tasks_from: ports
      vars:
        __pve_nodes: "{{ __pve_move.nodes }}"
        __pve_extra_sources: "{{ __pve_link_networks }}"

    - name: Remove the old addresses from the firewall rules
      sddc.pve.pve_readdress:
        cluster_name: "{{ cluster_name }}"
        step: finish
        audit: "{{ pve_audit }}"
      when: inventory_hostname == __pve_readdress_host

    - name: Validate the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        headline: The members have only their new addresses, so put those in the inventory, but the cluster is not healthy.
        ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
        skip: [ceph, ha]
        timeout: "{{ pve_validate_timeout }}"
      register: __pve_final_validation
  always:
    - name: Re-arm HA
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        state: absent
      when: inventory_hostname == __pve_readdress_host

    - name: Find out how far each member has come
      sddc.pve.pve_readdress:
        cluster_name: "{{ cluster_name }}"
        step: describe
      when: __pve_final_validation is not defined
      failed_when: false
      vars:
        __pve_skips_unreachable: true

    - name: Summarise the unfinished run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          stopped: true
          modules: [sddc.pve.pve_readdress]
          next: Solve the problem reported above, then run the same command again with the same inventory.
      when: __pve_final_validation is not defined
      run_once: true
