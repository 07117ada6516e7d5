---
- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: Their disks would keep part of the old Ceph cluster

- name: Check whether Ceph can be removed
  sddc.pve.pve_ceph_leave:
    cluster_name: "{{ cluster_name }}"
    fsid: "{{ pve_ceph_destroy }}"
  check_mode: true
  changed_when: ansible_check_mode and not __pve_ceph_destroy_check.is_done | default(true)
  register: __pve_ceph_destroy_check
  any_errors_fatal: true

- name: Plan the order of the nodes
  sddc.pve.pve_ceph_plan_info:
    nodes: "{{ __pve_ceph_nodes }}"
    state: absent
  run_once: true
  register: __pve_ceph_plan
  any_errors_fatal: true

- name: Stop using the Ceph storages
  sddc.pve.pve_ceph_leave:
    cluster_name: "{{ cluster_name }}"
    fsid: "{{ pve_ceph_destroy }}"
    unmount: true
    audit: "{{ pve_audit }}"
  when: not ansible_check_mode
  any_errors_fatal: true

- name: Remove Ceph from one node at a time
  ansible.builtin.include_tasks: destroy_node.yml
  loop: "{{ __pve_ceph_plan.removal }}"
  loop_control:
    loop_var: __pve_ceph_leaving_node
  when: not ansible_check_mode
