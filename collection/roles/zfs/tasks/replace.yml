---
# This is a repair, so it needs neither the other nodes nor a healthy cluster.
- name: Check that a node and a disk are specified
  ansible.builtin.assert:
    that: pve_zfs_replace is match('[^:]+:.')
    fail_msg: "nothing was changed: give pve_zfs_replace as NODE:DISK, as sddc.pve.check prints it, for example node1:ata-Maker_Disk_S2"
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true
    __pve_requested_names: ["{{ pve_zfs_replace.partition(':')[0] }}"]

- name: Check that the node is reachable
  ansible.builtin.assert:
    that: __pve_zfs_host in __pve_reachable
    fail_msg: "nothing was changed, because {{ __pve_zfs_host }} is unreachable or excluded by --limit"
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Replace the disk
  sddc.pve.pve_zfs_replace:
    disk: "{{ pve_zfs_replace.partition(':')[2] }}"
    new_disk: "{{ pve_zfs_new_disk or omit }}"
    wait: "{{ pve_zfs_wait }}"
    inventory_pool: "{{ pve_zfs_pool }}"
    inventory_disks: "{{ __pve_zfs_inventory_disks }}"
    hosts: "{{ __pve_host_of }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_zfs_timeout }}"
  register: __pve_zfs_replaced
  when: inventory_hostname == __pve_zfs_host
  any_errors_fatal: true
