---
# Makes the cluster match the inventory in one run. Installs Proxmox VE on the hosts listed in pve_reinstall and on those that run Debian,
# forms the cluster or adds nodes to it, and sets up the quorum device, Ceph, ZFS, HA, monitoring, API tokens and the cluster-wide settings.
# Reports the differences that only other playbooks change. Running it again resumes where the last run stopped.
#   ansible-playbook -i hosts.ini sddc.pve.deploy [-e pve_reinstall=node1,node2,node3] [--check --diff]
# For a scheduled job, which fails if the cluster differs from the inventory:
#   ansible-playbook -i hosts.ini sddc.pve.deploy --check -e pve_fail_on_drift=true
- name: Check the command line
  hosts: all,localhost
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Refuse to make changes in a search for drift
      ansible.builtin.fail:
        msg: "nothing was changed: pve_fail_on_drift is only for a preview. Add --check, or remove the variable"
      when: __pve_fails_on_drift and not ansible_check_mode
      run_once: true
      any_errors_fatal: true

- name: Install Proxmox VE on the hosts
  ansible.builtin.import_playbook: provision.yml
  vars:
    __pve_is_deploying: true
    __pve_playbook: deploy

# A node that joins as this user needs its key first.
- name: Create or remove the user that admits nodes
  ansible.builtin.import_playbook: cluster_admin.yml
  when: __pve_admin_wanted and not __pve_is_still_debian

- name: Form the cluster
  ansible.builtin.import_playbook: site.yml
  vars:
    # The qdevice playbook repairs or removes the device, and validates the result.
    __pve_checked_later: "{{ ['qdevice-votes'] if __pve_qdevice_state else [] }}"
  when: not __pve_is_still_debian

- name: Compare the cluster with the inventory
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Gather node facts
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: gather

    - name: Compare the members and their links
      sddc.pve.pve_site:
        step: compare_inventory
        roles: [inventory]
        hosts: "{{ __pve_hosts }}"
      delegate_to: "{{ __pve_best_member }}"
      run_once: true
      register: __pve_comparison_with_inventory
      any_errors_fatal: true

    - name: Compare the members' networks
      sddc.pve.pve_network:
        interfaces: "{{ pve_networks }}"
      check_mode: true
      diff: false
      when: pve_networks | default([]) | length > 0 and __pve_info.info.cluster is mapping
      register: __pve_network_comparison
      # The summary lists a change or a refusal as a difference, and not as something that this playbook would do.
      changed_when: false
      failed_when: false
      vars:
        __pve_records_results: false

- name: Set up the quorum device
  ansible.builtin.import_playbook: qdevice.yml
  when: __pve_qdevice_applies and __pve_has_cluster

- name: Set up Ceph
  ansible.builtin.import_playbook: ceph.yml
  when: __pve_ceph_wanted and __pve_has_cluster

- name: Set up ZFS
  ansible.builtin.import_playbook: zfs.yml
  when: (__pve_zfs_wanted or pve_zfs_replace | default('') | length > 0) and __pve_has_cluster

- name: Set up high availability
  ansible.builtin.import_playbook: ha.yml
  when: __pve_ha_wanted and __pve_has_cluster and not __pve_ha_must_wait

- name: Set up monitoring
  ansible.builtin.import_playbook: monitoring.yml
  when: "(groups.monitoring | default([]) or __pve_metrics_wanted) and __pve_has_cluster"

- name: Configure cluster-wide settings
  ansible.builtin.import_playbook: datacenter.yml
  when: __pve_datacenter_wanted and __pve_has_cluster

- name: Create API tokens for tools
  ansible.builtin.import_playbook: access.yml
  when: __pve_access_wanted and __pve_has_cluster

# A difference may also be a problem, which would end the run before the differences are listed.
- name: Show the state of the cluster
  ansible.builtin.import_playbook: check.yml
  when: __pve_has_cluster and not __pve_fails_on_drift

- name: Summarise the deployment
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: [vars/group.yml, vars/deployment.yml]
  roles:
    - role: sddc.pve.inventory
  tasks:
    - name: Show the parts of the deployment
      ansible.builtin.debug:
        msg: "{{ __pve_parts }}"
      run_once: true

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          imports: [provision, cluster_admin, site, qdevice, ceph, zfs, ha, monitoring, datacenter, access, check]
          results_from: [__pve_script_recorded]
          results_are: the post-install script
          is_partial: "{{ not __pve_has_cluster or __pve_ha_wanted and __pve_ha_must_wait }}"
          differences: "{{ __pve_differences }}"
          fails_on_drift: "{{ __pve_fails_on_drift }}"
      run_once: true
