---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that the cluster is healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    # The links are covered by the ha-links check, which the user can ignore.
    skip: [ceph, ha, links-connected]
    timeout: 20
  any_errors_fatal: true

- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity

- name: Check on every node whether HA would work
  sddc.pve.pve_ha: &desired
    cluster_name: "{{ cluster_name }}"
    resources: "{{ pve_ha_resources }}"
    rules: "{{ pve_ha_rules }}"
    shutdown_policy: "{{ pve_ha_shutdown_policy | default(omit) }}"
    replicate: "{{ pve_ha_replicate }}"
    replication_schedule: "{{ pve_ha_replication_schedule }}"
    replication_rate: "{{ pve_ha_replication_rate | default(omit) }}"
    nodes: "{{ __pve_nodes_with_capacity }}"
    ignore: "{{ __pve_ha_ignored }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_ha_timeout }}"
  check_mode: true
  diff: false
  register: __pve_ha_check
  changed_when: false
  any_errors_fatal: true

# This adds the check ha-manager. It must not prevent a change that scales HA back, which may be its remedy.
- name: Check that HA works for the existing resources
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    # The previous task has checked the rules and the guests as they will be after the change.
    skip: >-
      {{ ['ceph', 'links-connected', 'api-reachable', 'migration-login', 'ha-rules', 'ha-guests', 'ha-memory']
      + __pve_ha_ignored | difference(['ha-nodes']) }}
    timeout: 30
  check_mode: true
  run_once: true
  when: __pve_ha_check.extends and __pve_info.info.ha.resources | length > 0
  any_errors_fatal: true

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change:
      ha: "{{ __pve_ha_check.change }}"
  when: __pve_ha_check.did | length > 0

- name: Report that no guests are specified
  ansible.builtin.debug:
    # This string is double-quoted, because "\n" would not become a line break in a folded scalar.
    msg: "pve_ha_resources is empty, so nothing was changed. To specify guests, add a line such as pve_ha_resources=[\"vm:100\"] to
      the inventory.\n{{ 'HA would work on this cluster' if not __pve_ha_refusals
      else (['HA would not work yet:'] + __pve_ha_refusals) | join('\n') }}"
  run_once: true
  when: pve_ha_resources | length == 0 and __pve_ha_check.did | length == 0

- name: Configure HA
  sddc.pve.pve_ha: *desired
  register: __pve_ha_configured
  run_once: true
  any_errors_fatal: true

- name: Wait until every node reports HA as active
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: HA is configured as requested, but the following problems remain
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: "{{ ['ceph', 'links-connected'] + __pve_ha_ignored | difference(['ha-nodes']) }}"
    # The HA manager starts about 20 seconds after the first resource is added.
    timeout: 120
  when: not ansible_check_mode
  any_errors_fatal: true
