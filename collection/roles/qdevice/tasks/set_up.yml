---
- name: Install the packages
  when: pve_qdevice_install | bool
  block:
    - name: Install corosync-qdevice on the members
      ansible.builtin.include_role:
        name: sddc.pve.node_prepare
        tasks_from: packages
      vars:
        __pve_packages: [corosync-qdevice]

    - name: Install corosync-qnetd on the QNetd host
      ansible.builtin.include_role:
        name: sddc.pve.node_prepare
        tasks_from: packages
        apply:
          delegate_to: "{{ __pve_qnetd }}"
      vars:
        __pve_packages: [corosync-qnetd]
      run_once: true

- name: Set up the QNetd host
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: serving
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  delegate_to: "{{ __pve_qnetd }}"
  run_once: true
  register: __pve_qnetd_serving
  any_errors_fatal: true

- name: Create a certificate request on each member
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: requested
    host: "{{ __pve_qnetd_address }}"
    ca: "{{ __pve_qnetd_serving.ca }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  register: __pve_qdevice_requested
  any_errors_fatal: true

- name: Sign the members' certificate requests
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: serving
    requests: "{{ __pve_qdevice_requests }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  delegate_to: "{{ __pve_qnetd }}"
  run_once: true
  register: __pve_qnetd_signed
  when: __pve_qdevice_requests | length > 0
  any_errors_fatal: true

- name: Add the device and wait for its vote
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: present
    host: "{{ __pve_qnetd_address }}"
    ca: "{{ __pve_qnetd_serving.ca }}"
    certificate: "{{ __pve_qnetd_signed.certificates[__pve_info.info.node] | default(omit) }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  register: __pve_qdevice_set_up
  # If the device provides no vote, the following tasks remove it from all members and report the failure.
  ignore_errors: true

- name: Remove the device if it provides no vote
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: absent
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  when:
    - __pve_qdevice_failures | length > 0
    # A device that existed before this run is left for the administrator to repair.
    - not __pve_info.info.cluster.qdevice

- name: Check that every member gets the device's vote
  ansible.builtin.assert:
    that: __pve_qdevice_failures | length == 0
    fail_msg: "{{ __pve_qdevice_failures | join('; ') }}"
    quiet: true
  run_once: true
  any_errors_fatal: true
