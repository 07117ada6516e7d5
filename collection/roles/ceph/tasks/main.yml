---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_requested_names: "{{ __pve_ceph_requested_names }}"
    # Ceph may still list a node that is no longer in the cluster.
    __pve_requested_may_be_gone: true
    __pve_must_be_complete: "{{ pve_ceph_destroy | length > 0 or pve_ceph_keys is defined }}"

- name: Finish any operation left by an earlier run
  sddc.pve.pve_ceph:
    cluster_name: "{{ cluster_name }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_ceph_timeout }}"
  when:
    - __pve_info.info.operation is mapping
    - __pve_info.info.operation.kind == 'ceph'
    - not ansible_check_mode
  any_errors_fatal: true

# Ceph writes to /etc/pve, and the monitors depend on the cluster's network.
- name: Check that the cluster is healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: "{{ ['ceph', 'ha'] + (['no-remnants'] if ansible_check_mode else []) }}"
    timeout: 20
  any_errors_fatal: true

- name: List the Ceph daemons and disks on each node
  sddc.pve.pve_ceph_info:
  register: __pve_ceph

- name: Remove Ceph completely
  ansible.builtin.include_tasks: destroy.yml
  when: pve_ceph_destroy | length > 0

- name: Replace old keys
  ansible.builtin.include_tasks: keys.yml
  when: pve_ceph_destroy | length == 0 and pve_ceph_keys is defined

- name: Set up Ceph on the nodes
  ansible.builtin.include_tasks: converge.yml
  when: pve_ceph_destroy | length == 0 and pve_ceph_keys is not defined
