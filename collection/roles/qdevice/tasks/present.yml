---
- name: Check the QNetd host
  ansible.builtin.import_tasks: host.yml

- name: Check whether the cluster can have a quorum device
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: present
    host: "{{ __pve_qnetd_address }}"
    members: "{{ __pve_qdevice_host_of | list }}"
    will_install: "{{ pve_qdevice_install }}"
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  register: __pve_qdevice_check
  changed_when: ansible_check_mode and __pve_qdevice_check.changed | default(false)
  # Nothing has been changed yet, so a failure on one node stops all nodes.
  any_errors_fatal: true

# The validation would reject these problems afterwards. They must not prevent the repair of an existing device.
- name: Check that the cluster is healthy before it gets a device
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha, api-reachable, migration-login, no-remnants, qdevice-votes]
    timeout: 20
  check_mode: true
  when:
    - not __pve_qdevice_is_step
    - not __pve_info.info.cluster.qdevice and not __pve_qdevice_paused
  any_errors_fatal: true

- name: Set up any missing parts of the quorum device
  ansible.builtin.include_tasks: set_up.yml
  when:
    - not ansible_check_mode
    - __pve_qdevice_due | length > 0

- name: Validate the cluster and the device's vote
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: the quorum device is set up, but the following problems remain
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_qdevice_listed }}"
    timeout: "{{ pve_validate_timeout }}"
  when: not ansible_check_mode and not __pve_qdevice_is_step
