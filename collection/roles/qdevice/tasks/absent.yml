---
- name: Check whether the device can be removed
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: absent
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  register: __pve_qdevice_look
  changed_when: ansible_check_mode and __pve_qdevice_look.changed | default(false)
  when: __pve_info.info is defined
  # All or none: nothing has changed yet.
  any_errors_fatal: true

- name: Stop the daemons, and take the device out of corosync.conf
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: absent
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  when:
    - not ansible_check_mode
    - __pve_info.info is defined
  any_errors_fatal: true

- name: Read the remaining configuration
  sddc.pve.pve_cluster_info:
  register: __pve_qdevice_left
  when:
    - not ansible_check_mode
    - __pve_info.info is defined

- name: Check that the device is gone
  ansible.builtin.assert:
    that: not __pve_qdevice_left.info.cluster.qdevice
    fail_msg: >-
      corosync-qdevice still runs on a member that was not reached, so the device is left in corosync.conf: run again when
      {{ __pve_qdevice_listed | difference(__pve_qdevice_host_of) | join(', ') }} can be reached
    quiet: true
  when: (__pve_qdevice_left.info | default({})).cluster | default(none) is mapping

- name: Remove the cluster from the QNetd host
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: forgotten
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_qnetd }}"
  # run_once would end the play where it can't be reached.
  when:
    - __pve_qnetd in hostvars
    - inventory_hostname == ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.cluster.name') | first
  # That it is lost may be why the device goes.
  ignore_unreachable: true
