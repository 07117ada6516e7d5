---
- name: Check that HA can be disarmed
  sddc.pve.pve_ha_disarm:
    cluster_name: "{{ cluster_name }}"
  check_mode: true
  when: inventory_hostname == __pve_readdress_host
  changed_when: false
  any_errors_fatal: true

- name: Plan the new corosync links
  sddc.pve.pve_cluster_links:
    cluster_name: "{{ cluster_name }}"
    hosts: "{{ __pve_move.link_hosts }}"
  check_mode: true
  diff: "{{ ansible_check_mode and ansible_diff_mode }}"
  delegate_to: "{{ __pve_readdress_host }}"
  run_once: true
  register: __pve_links_plan
  # Ansible only shows the diff of a task that reports a change.
  changed_when: ansible_check_mode and __pve_links_plan.changed
  any_errors_fatal: true

# Any problem would make the validation fail halfway. An interrupted change has such problems, and is completed regardless.
- name: Check that the cluster is healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    timeout: 15
  when: not __pve_move.is_resuming
  any_errors_fatal: true

- name: Show the ports that are opened for the new addresses
  ansible.builtin.include_role:
    name: sddc.pve.node_prepare
    tasks_from: ports
  vars:
    __pve_nodes: "{{ __pve_move.nodes }}"
    __pve_extra_sources: "{{ __pve_link_networks }}"
  when: ansible_check_mode
