---
- name: Check the variables
  ansible.builtin.assert:
    that:
      - "[pve_migration_network, pve_notification_mail, pve_backup_storage] is any"
      - __pve_mail.faults | length == 0
    fail_msg: >-
      {{ __pve_mail.faults | first | default('nothing is named: set pve_migration_network, pve_notification_mail or pve_backup_storage') }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that every node takes part
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: everyone
  vars:
    __pve_why: the settings must work on every node

- name: Check on every node whether the settings would work
  sddc.pve.pve_datacenter: &wanted
    cluster_name: "{{ cluster_name }}"
    migration_network: "{{ pve_migration_network }}"
    mail: "{{ __pve_mail.route | default(omit) }}"
    test_mail: false
    backup_storage: "{{ pve_backup_storage }}"
    backup_schedule: "{{ pve_backup_schedule }}"
    backup_keep: "{{ pve_backup_keep | default(omit) }}"
    nodes: "{{ __pve_nodes_with_keys }}"
    ignore: "{{ pve_datacenter_ignore }}"
    audit: "{{ pve_audit }}"
  check_mode: true
  diff: false
  changed_when: false
  any_errors_fatal: true

- name: Change the settings of the cluster
  sddc.pve.pve_datacenter: *wanted
  run_once: true
  any_errors_fatal: true

- name: Send a test message from each node that has not sent one
  sddc.pve.pve_datacenter:
    cluster_name: "{{ cluster_name }}"
    mail: "{{ __pve_mail.route }}"
    ignore: "{{ pve_datacenter_ignore }}"
    audit: "{{ pve_audit }}"
  when: __pve_mail.route.to is defined and not ansible_check_mode
