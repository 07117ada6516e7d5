---
- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that the cluster is healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    # Of links, ha-links tells, which can be ignored.
    skip: [ceph, ha, links-connected]
    timeout: 20
  any_errors_fatal: true

- name: Ask the nodes what they have for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: room

- name: Check on every node whether high availability would work
  sddc.pve.pve_ha: &wanted
    cluster_name: "{{ cluster_name }}"
    resources: "{{ pve_ha_resources }}"
    rules: "{{ pve_ha_rules }}"
    shutdown_policy: "{{ pve_ha_shutdown_policy | default(omit) }}"
    nodes: "{{ __pve_nodes_with_room }}"
    ignore: "{{ pve_ha_ignore }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_ha_timeout }}"
  check_mode: true
  diff: false
  register: __pve_ha_look
  changed_when: false
  any_errors_fatal: true

- name: Report that no guest is named
  ansible.builtin.debug:
    # In a folded text "\n" would stay as it is.
    msg: "pve_ha_resources is empty, so nothing was changed. To name guests, write for example pve_ha_resources=[\"vm:100\"] into
      the inventory.\n{{ 'High availability would work here' if not __pve_ha_refusals
      else (['High availability would not work yet:'] + __pve_ha_refusals) | join('\n') }}"
  run_once: true
  when: pve_ha_resources | length == 0

- name: Configure high availability
  sddc.pve.pve_ha: *wanted
  run_once: true
  any_errors_fatal: true

- name: Wait until high availability is active, as each node sees it
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: "{{ ['ceph', 'links-connected'] + __pve_ha_ignored | difference(['ha-nodes']) }}"
    # The manager begins some 20 seconds after its first resource.
    timeout: 120
  when: not ansible_check_mode
  any_errors_fatal: true
