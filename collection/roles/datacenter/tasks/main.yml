---
- name: Check the variables
  ansible.builtin.assert:
    that:
      - "[pve_migration_network, pve_notification_mail, pve_backup_storage, pve_api_address] is any"
      - __pve_mail.faults | length == 0
    fail_msg: >-
      {{ __pve_mail.faults | first
      | default('no setting is specified: set pve_migration_network, pve_notification_mail, pve_backup_storage or pve_api_address') }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: The settings must work on every node

- name: Check on every node whether the settings would work
  sddc.pve.pve_datacenter: &desired
    cluster_name: "{{ cluster_name }}"
    migration_network: "{{ pve_migration_network }}"
    mail: "{{ __pve_mail.route | default(omit) }}"
    test_mail: false
    backup_storage: "{{ pve_backup_storage }}"
    backup_schedule: "{{ pve_backup_schedule }}"
    backup_keep: "{{ pve_backup_keep | default(omit) }}"
    nodes: "{{ __pve_nodes_with_keys }}"
    ignore: "{{ __pve_settings_ignored }}"
    audit: "{{ pve_audit }}"
  check_mode: true
  diff: false
  changed_when: false
  any_errors_fatal: true

- name: Check on every node whether it can hold the API address
  sddc.pve.pve_api_address: &address
    cluster_name: "{{ cluster_name }}"
    address: "{{ pve_api_address }}"
    nodes: "{{ __pve_nodes_with_keys }}"
    migration_network: "{{ pve_migration_network }}"
    wait: "{{ __pve_wait_for_address | default(false) }}"
    ignore: "{{ __pve_datacenter_ignored | select('match', 'address-') | list }}"
    audit: "{{ pve_audit }}"
  when: pve_api_address | length > 0
  check_mode: true
  diff: false
  changed_when: false
  any_errors_fatal: true

- name: Apply the cluster settings
  sddc.pve.pve_datacenter: *desired
  run_once: true
  any_errors_fatal: true

- name: Set up or remove the API address
  sddc.pve.pve_api_address: *address
  when: pve_api_address | length > 0
  any_errors_fatal: true

- name: Verify the API address
  when: pve_api_address not in ['', 'absent'] and not ansible_check_mode
  any_errors_fatal: true
  block:
    - name: Check from every node which member responds at the address
      sddc.pve.pve_api_address: *address
      vars:
        __pve_wait_for_address: true
      register: __pve_address

    - name: Release the address on all but one node if several hold it
      ansible.builtin.systemd_service:
        name: sddc-pve-api-address
        state: stopped
        enabled: false
      when:
        - __pve_address_holders | length > 1
        - __pve_name != __pve_address_holders | first

    - name: Check that only one node holds the address
      ansible.builtin.assert:
        that: __pve_address_holders | length == 1
        fail_msg: >-
          {{ __pve_address_holders | join(' and ') }} held {{ pve_api_address }} at the same time, because they do not receive each other's
          VRRP packets. keepalived was stopped on all nodes except the first of these. Allow VRRP (IP protocol 112) between the nodes and
          run the playbook again, or set pve_api_address=absent
        quiet: true
      run_once: true

- name: Send a test message from each node that has not sent one yet
  sddc.pve.pve_datacenter:
    cluster_name: "{{ cluster_name }}"
    mail: "{{ __pve_mail.route }}"
    ignore: "{{ __pve_settings_ignored }}"
    audit: "{{ pve_audit }}"
  when: __pve_mail.route.to is defined and not ansible_check_mode
