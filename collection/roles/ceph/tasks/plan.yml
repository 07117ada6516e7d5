---
- name: Check that disks are named for nodes
  ansible.builtin.assert:
    that: __pve_ceph_strangers | length == 0
    fail_msg: >-
      pve_ceph_osds names {{ __pve_ceph_strangers | join(', ') }}, but there is no such node: the nodes are
      {{ __pve_host_of.keys() | join(', ') }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Plan what each node gets
  sddc.pve.pve_ceph_plan:
    nodes: "{{ __pve_ceph_nodes }}"
    network: "{{ pve_ceph_network | default(omit) }}"
    cluster_network: "{{ pve_ceph_cluster_network | default(omit) }}"
    # By the nodes' own names, whatever they were called, as all below.
    monitors: "{{ __pve_ceph_named.monitors | map('extract', __pve_found) | list if 'monitors' in __pve_ceph_named else omit }}"
    managers: "{{ __pve_ceph_named.managers | map('extract', __pve_found) | list if 'managers' in __pve_ceph_named else omit }}"
    metadata_servers: >-
      {{ __pve_ceph_named.metadata_servers | map('extract', __pve_found) | list if 'metadata_servers' in __pve_ceph_named else omit }}
    pools: "{{ __pve_ceph_pools }}"
    filesystem: "{{ pve_ceph_filesystem | default(omit) }}"
    version: "{{ pve_ceph_version | default(omit) }}"
    drain: >-
      {{ __pve_ceph_leavers | difference(__pve_ceph_leaving_osds) | map('extract', __pve_found) | unique | list + __pve_ceph_leaving_osds }}
    replace: "{{ (pve_ceph_replace | string).split(',') if pve_ceph_replace is not sequence or pve_ceph_replace is string else pve_ceph_replace }}"
    ignore: "{{ pve_ceph_ignore }}"
    # Refused below, with the disks that could be used.
    fail_on_refuse: false
  run_once: true
  register: __pve_ceph_plan

- name: Show the plan and the disks that could be used
  ansible.builtin.debug:
    # A mapping that can be copied into the variables of the group.
    msg: "{{ __pve_is_yaml | ternary(__pve_ceph_lines | join('\n'), __pve_ceph_lines) }}"
  run_once: true
  when: ansible_check_mode or __pve_ceph_plan.is_without_disks

- name: Stop if something prevents it
  ansible.builtin.fail:
    msg: "{{ (['nothing was changed: Ceph cannot be set up'] + __pve_ceph_plan.refusals) | join('\n') }}"
  run_once: true
  when: __pve_ceph_plan.refusals | length > 0
  any_errors_fatal: true

- name: Stop if no disk is named
  ansible.builtin.fail:
    msg: >-
      Nothing has changed: pve_ceph_osds is empty. Choose from the disks above
  run_once: true
  when: __pve_ceph_plan.is_without_disks and not ansible_check_mode
  any_errors_fatal: true
