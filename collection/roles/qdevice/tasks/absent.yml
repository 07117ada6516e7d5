---
- name: Check whether the device can be removed
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: absent
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  register: __pve_qdevice_check
  changed_when: ansible_check_mode and __pve_qdevice_check.changed | default(false)
  when: __pve_info.info is defined
  # Nothing has been changed yet, so a failure on one node stops all nodes.
  any_errors_fatal: true

- name: Stop the daemons and remove the device from corosync.conf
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

- name: Check that the device has been removed
  ansible.builtin.assert:
    that: not __pve_qdevice_left.info.cluster.qdevice
    fail_msg: >-
      the quorum device was left in corosync.conf, because corosync-qdevice is still running on a member that was not reached: run the
      playbook again when you can reach {{ __pve_qdevice_listed | difference(__pve_qdevice_host_of) | join(', ') }}
    quiet: true
  when: (__pve_qdevice_left.info | default({})).cluster | default(none) is mapping

- name: Remove the cluster from the QNetd host
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: forgotten
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_qnetd }}"
  # run_once is not used, because it would end the play if the QNetd host were unreachable.
  when:
    - __pve_qnetd in hostvars
    - inventory_hostname == ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_info.info.cluster.name') | first
  # The loss of the QNetd host may be the reason for removing the device.
  ignore_unreachable: true
