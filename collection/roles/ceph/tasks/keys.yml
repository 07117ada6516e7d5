---
- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: Their daemons and storages would keep the old keys

- name: Replace the keys with the Proxmox tool (this can take many minutes)
  sddc.pve.pve_ceph_keys:
    cluster_name: "{{ cluster_name }}"
    step: "{{ pve_ceph_keys }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ 4 * pve_ceph_timeout | int }}"
  register: __pve_ceph_keys
  when: inventory_hostname == __pve_ceph_key_host
  any_errors_fatal: true

- name: Show the result and the next steps
  ansible.builtin.debug:
    msg: "{{ __pve_ceph_key_lines | join('\n') if __pve_is_yaml else __pve_ceph_key_lines }}"
  vars:
    __pve_ceph_key_lines: "{{ [__pve_ceph_keys.msg] + __pve_ceph_keys.next }}"
  when: inventory_hostname == __pve_ceph_key_host
