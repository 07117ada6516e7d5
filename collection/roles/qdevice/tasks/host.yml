---
- name: Check that the QNetd host is specified
  ansible.builtin.assert:
    that: __pve_qnetd in hostvars
    fail_msg: >-
      the QNetd host is not in the inventory: add a host that is not a cluster member to the group {{ pve_qdevice_group }}, or specify an
      inventory host with -e pve_qdevice_host=NAME
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check the QNetd host
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: serving
    will_install: "{{ pve_qdevice_install }}"
  check_mode: true
  delegate_to: "{{ __pve_qnetd }}"
  run_once: true
  register: __pve_qnetd_check
  changed_when: ansible_check_mode and __pve_qnetd_check.changed | default(false)
  any_errors_fatal: true
