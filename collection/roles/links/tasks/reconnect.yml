---
# Adds the new links to a cluster whose members are not connected, and then plans any remaining changes.
- name: Prepare the new links
  ansible.builtin.import_tasks: prepare.yml

- name: Connect the members over the new links
  when: not ansible_check_mode
  any_errors_fatal: true
  block:
    - name: Give every member the new corosync.conf
      sddc.pve.pve_cluster_links:
        cluster_name: "{{ cluster_name }}"
        hosts: "{{ __pve_hosts }}"
        link_networks: "{{ pve_links | default(omit) }}"
        reconnect: true
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_links_timeout }}"
      register: __pve_links_reconnection
      when: inventory_hostname in __pve_links_members

    - name: Wait until all members are online
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
        skip: [ceph, ha, links-connected]
        timeout: "{{ pve_validate_timeout }}"
      when: inventory_hostname in __pve_links_members

    - name: Gather node facts again
      sddc.pve.pve_cluster_info:
      register: __pve_info

- name: Plan the remaining changes
  ansible.builtin.include_tasks: plan.yml
  vars:
    __pve_links_may_reconnect: false
  when: not ansible_check_mode
