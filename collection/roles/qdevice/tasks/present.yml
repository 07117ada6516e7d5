---
- name: Check that the QNetd host is named
  ansible.builtin.assert:
    that: __pve_qnetd in hostvars
    fail_msg: >-
      name the QNetd host: put a host that is not a member of the cluster into the group {{ pve_qdevice_group }} of the inventory, or
      give the name of one with -e pve_qdevice_host=NAME
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check whether the cluster can have a quorum device
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: present
    host: "{{ __pve_qnetd_address }}"
    members: "{{ __pve_qdevice_host_of | list }}"
    will_install: "{{ pve_qdevice_install }}"
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  register: __pve_qdevice_look
  changed_when: ansible_check_mode and __pve_qdevice_look.changed | default(false)
  # All or none: nothing has changed yet.
  any_errors_fatal: true

- name: Check the QNetd host
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: serving
    will_install: "{{ pve_qdevice_install }}"
  check_mode: true
  delegate_to: "{{ __pve_qnetd }}"
  run_once: true
  register: __pve_qnetd_look
  changed_when: ansible_check_mode and __pve_qnetd_look.changed | default(false)
  any_errors_fatal: true

- name: Set it up where anything is missing
  ansible.builtin.include_tasks: set_up.yml
  when:
    - not ansible_check_mode
    - __pve_qdevice_due | length > 0

- name: Validate the cluster and the vote of the device
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: "{{ __pve_upper_checks }}"
    nodes: "{{ __pve_qdevice_listed }}"
    timeout: "{{ pve_validate_timeout }}"
  when: not ansible_check_mode
