---
- name: Plan the daemons and OSDs for each node
  sddc.pve.pve_ceph_plan_info:
    nodes: "{{ __pve_ceph_nodes }}"
    disks: "{{ groups[pve_group] | sddc.pve.collect(hostvars, 'pve_ceph_osds') }}"
    network: "{{ pve_ceph_network | default(omit) }}"
    cluster_network: "{{ pve_ceph_cluster_network | default(omit) }}"
    aliases: "{{ __pve_found }}"
    monitors: "{{ pve_ceph_monitors | default(omit) }}"
    managers: "{{ pve_ceph_managers | default(omit) }}"
    metadata_servers: "{{ pve_ceph_metadata_servers | default(omit) }}"
    default_pool: "{{ omit if pve_ceph_pools is defined else 'ceph-vm' }}"
    pools: "{{ __pve_ceph_pools }}"
    filesystem: "{{ pve_ceph_filesystem | default(omit) }}"
    version: "{{ pve_ceph_version | default(omit) }}"
    drain: "{{ [pve_ceph_drain] | flatten }}"
    replace: "{{ [pve_ceph_replace] | flatten }}"
    ignore: "{{ __pve_ceph_ignored | reject('search', ':') | list }}"
    ignore_on_nodes: "{{ __pve_ceph_ignored | select('search', ':') | list }}"
    # A later task fails instead, after the available disks have been shown.
    fail_on_refuse: false
  run_once: true
  register: __pve_ceph_plan
  any_errors_fatal: true

- name: Show the plan and the available disks
  ansible.builtin.debug:
    # The disks are printed as a mapping that can be copied into the group variables.
    msg: "{{ __pve_is_yaml | ternary(__pve_ceph_lines | join('\n'), __pve_ceph_lines) }}"
  run_once: true
  when: ansible_check_mode or __pve_ceph_plan.is_without_disks

- name: Stop if Ceph cannot be set up
  ansible.builtin.fail:
    msg: "{{ (['nothing was changed: Ceph cannot be set up'] + __pve_ceph_plan.refusals) | join('\n') }}"
  run_once: true
  when: __pve_ceph_plan.refusals | length > 0
  any_errors_fatal: true

- name: Stop if no disks are specified
  ansible.builtin.fail:
    msg: "nothing was changed: pve_ceph_osds is empty. Choose from the disks listed above"
  run_once: true
  when: __pve_ceph_plan.is_without_disks and not ansible_check_mode
  any_errors_fatal: true
