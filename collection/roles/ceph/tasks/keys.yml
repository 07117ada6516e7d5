---
- name: Check that every node takes part
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: everyone
  vars:
    __pve_why: its daemons and storages would keep their old keys

- name: Have Proxmox's program replace the keys, which may take many minutes
  sddc.pve.pve_ceph_keys:
    cluster_name: "{{ cluster_name }}"
    step: "{{ pve_ceph_keys }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ 4 * pve_ceph_timeout | int }}"
  register: __pve_ceph_keys
  when: inventory_hostname == __pve_ceph_keeper
  any_errors_fatal: true

- name: Show what was done, and what is next
  ansible.builtin.debug:
    msg: "{{ __pve_ceph_said | join('\n') if __pve_is_yaml else __pve_ceph_said }}"
  vars:
    __pve_ceph_said: "{{ [__pve_ceph_keys.msg] + __pve_ceph_keys.next }}"
  when: inventory_hostname == __pve_ceph_keeper
