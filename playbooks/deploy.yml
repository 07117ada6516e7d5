---
# Deploys everything that the inventory specifies in one run. Installs Proxmox VE on the hosts listed in pve_reinstall and on those that run
# Debian, forms the cluster, and sets up Ceph, ZFS, HA, monitoring, API tokens and the cluster-wide settings. Running it again resumes where the
# last run stopped, and leaves completed parts unchanged.
#   ansible-playbook -i hosts.ini sddc.pve.deploy [-e pve_reinstall=node1,node2,node3]
- name: Install Proxmox VE on the hosts
  ansible.builtin.import_playbook: provision.yml
  vars:
    __pve_is_deploying: true
    __pve_playbook: deploy

- name: Form the cluster
  ansible.builtin.import_playbook: site.yml
  when: not __pve_is_still_debian

- name: Set up Ceph
  ansible.builtin.import_playbook: ceph.yml
  when: __pve_ceph_wanted and __pve_has_cluster

- name: Set up ZFS
  ansible.builtin.import_playbook: zfs.yml
  when: __pve_zfs_wanted and __pve_has_cluster

- name: Set up high availability
  ansible.builtin.import_playbook: ha.yml
  when: __pve_ha_wanted and __pve_has_cluster

- name: Set up monitoring
  ansible.builtin.import_playbook: monitoring.yml
  when: "(groups.monitoring | default([]) or __pve_metrics_wanted) and __pve_has_cluster"

- name: Configure cluster-wide settings
  ansible.builtin.import_playbook: datacenter.yml
  when: __pve_datacenter_wanted and __pve_has_cluster

- name: Create API tokens for tools
  ansible.builtin.import_playbook: access.yml
  when: __pve_access_wanted and __pve_has_cluster

- name: Show the state of the cluster
  ansible.builtin.import_playbook: check.yml
  when: __pve_has_cluster

- name: Summarise the deployment
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.inventory
  vars:
    __pve_parts:
      - "cluster: {{ cluster_name if __pve_has_cluster else 'none yet' }}"
      - "Ceph: {{ 'as specified in pve_ceph_osds' if __pve_ceph_wanted else 'not requested (pve_ceph_osds)' }}"
      - "ZFS: {{ 'as specified in the inventory' if __pve_zfs_wanted else 'not requested (pve_zfs_disks)' }}"
      - "high availability: {{ 'as specified in pve_ha_resources' if __pve_ha_wanted else 'not requested (pve_ha_resources)' }}"
      - >-
        monitoring: {{ groups.monitoring | join(', ') if groups.monitoring | default([]) else 'your own Prometheus' if
        __pve_metrics_wanted else 'not requested (no host in the monitoring group)' }}
      - "API tokens: {{ 'as specified in pve_access_logins' if __pve_access_wanted else 'not requested (pve_access_logins)' }}"
      - >-
        cluster-wide settings: {{ 'as specified in the inventory' if __pve_datacenter_wanted else
        'not requested (pve_migration_network, pve_notification_mail, pve_backup_storage, pve_api_address)' }}
  tasks:
    - name: Show the parts of the deployment
      ansible.builtin.debug:
        msg: "{{ __pve_parts }}"
      run_once: true

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          imports: [provision, site, ceph, zfs, ha, monitoring, datacenter, access, check]
          results_from: [__pve_script_recorded]
      run_once: true
