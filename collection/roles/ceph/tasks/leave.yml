---
- name: Remove OSDs and daemons from Ceph
  sddc.pve.pve_ceph_leave:
    cluster_name: "{{ cluster_name }}"
    osds: "{{ __pve_ceph_leaving.osds }}"
    services: "{{ __pve_ceph_leaving.services }}"
    successor: "{{ __pve_ceph_leaving.successor }}"
    audit: "{{ pve_audit }}"
  register: __pve_ceph_left
  when: __pve_name == __pve_ceph_leaving_node
  any_errors_fatal: true

- name: Show the progress
  ansible.builtin.debug:
    msg: "{{ __pve_ceph_left.msg }}"
  when:
    - __pve_name == __pve_ceph_leaving_node
    - not __pve_ceph_left.is_done

# Moving terabytes of data takes hours, so this file includes itself until the move has finished.
- name: Continue until the data has moved
  ansible.builtin.include_tasks: leave.yml
  when: not hostvars[__pve_host_of[__pve_ceph_leaving_node]].__pve_ceph_left.is_done
