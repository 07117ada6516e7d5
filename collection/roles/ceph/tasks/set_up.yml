---
- name: Install Ceph
  sddc.pve.pve_ceph:
    cluster_name: "{{ cluster_name }}"
    repository: "{{ pve_ceph_repository }}"
    version: "{{ __pve_ceph_plan.release | default(omit, true) }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_ceph_timeout }}"
  when: __pve_name in __pve_ceph_plan.install
  any_errors_fatal: true

- name: Create the first monitor
  sddc.pve.pve_ceph: &services
    cluster_name: "{{ cluster_name }}"
    network: "{{ __pve_ceph_plan.network }}"
    cluster_network: "{{ __pve_ceph_plan.cluster_network }}"
    services: "{{ __pve_ceph_services }}"
    # The plan has already refused a monitor on any node for which the check is not ignored.
    ignore: "{{ __pve_ceph_ignored | map('split', ':') | map('first') | intersect(['ceph-staged-keys']) }}"
    audit: "{{ pve_audit }}"
    timeout: 600
  when: __pve_ceph_is_first
  any_errors_fatal: true

- name: Create the other monitors, managers and metadata servers
  sddc.pve.pve_ceph: *services
  when: __pve_ceph_services | length > 0 and not __pve_ceph_is_first
  # Monitors that are created concurrently fail to acquire the lock on ceph.conf.
  throttle: 1
  any_errors_fatal: true

- name: Create OSDs on the specified disks
  sddc.pve.pve_ceph:
    cluster_name: "{{ cluster_name }}"
    osds: "{{ __pve_ceph_plan.osds[__pve_name] }}"
    replaces: "{{ __pve_ceph_leaving.osds if __pve_ceph_leaving.successor == 'there' else [] }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_ceph_timeout }}"
  when: __pve_name in __pve_ceph_plan.osd_hosts
  throttle: "{{ 1 if __pve_ceph_plan.osds_in_turn else 0 }}"
  any_errors_fatal: true
