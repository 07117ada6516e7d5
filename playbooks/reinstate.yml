---
# Returns a member to the cluster after it was reinstalled with the same name and addresses. Restores its guests, its Ceph daemons and its
# quorum device setup.
#   ansible-playbook -i hosts.ini sddc.pve.reinstate -e pve_reinstate=node3 [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: reinstate

- name: Join the reinstalled members
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.reinstate
  tasks:
    - name: Restore the workload now if the cluster has other problems
      ansible.builtin.include_role:
        name: sddc.pve.reinstate
        tasks_from: early_workload
      when: not ansible_check_mode

- name: Verify the cluster
  ansible.builtin.import_playbook: site.yml
  vars:
    __pve_is_reinstating: true
    __pve_validation_headline: the reinstalled nodes are members again, but the cluster has other problems
  # Before a join, only the preparation of the nodes can be previewed, which the role has done.
  when: not (ansible_check_mode and __pve_reinstate_plan.joins | default({}) | length > 0)

- name: Return the members to service
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Restore the Ceph daemons and the guests
      ansible.builtin.include_role:
        name: sddc.pve.reinstate
        tasks_from: workload
      when: not ansible_check_mode

    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          imports: [site]
          modules: [sddc.pve.pve_cluster_join, sddc.pve.pve_zfs, sddc.pve.pve_ceph, sddc.pve.pve_failover, sddc.pve.pve_start]
          changes: ["{{ __pve_reinstate_plan.msg if ansible_check_mode and __pve_reinstate_plan.joins else '' }}"]
          next_after_check: >-
            Run the same command without --check.{{ ' After the join, it renews the certificates and host keys of members that need it.'
            if __pve_reinstate_plan.joins else '' }}
      run_once: true
