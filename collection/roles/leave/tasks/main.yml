---
- name: Check that nodes are named
  ansible.builtin.assert:
    that: pve_leave_nodes | length > 0
    fail_msg: Name the nodes to remove, as in -e 'pve_remove=node4' (sddc.pve.remove) or -e 'pve_rejoin=node4' (sddc.pve.rejoin)
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_off: true
    __pve_asked: "{{ pve_leave_nodes }}"
    # Of a node that is neither in the inventory nor on the list, something may be left.
    __pve_asked_may_be_gone: "{{ not pve_leave_reachable | bool }}"

- name: Plan who does what
  sddc.pve.pve_leave_plan_info:
    cluster_name: "{{ cluster_name }}"
    nodes: >-
      {{ (__pve_answering | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
      only=['node', 'state', 'cluster', 'ha', 'root_keys'])).values() | list }}
    # By their own names, whatever they were called.
    leave: "{{ pve_leave_nodes | map('extract', __pve_found) }}"
    unknown: "{{ __pve_inventory.unknown | list }}"
    reachable: "{{ pve_leave_reachable }}"
    returns: "{{ __pve_leave_returns | default(false) }}"
    ignore: "{{ [pve_leave_ignore] | flatten }}"
    disarm: "{{ pve_ha_disarm }}"
    timeout: "{{ pve_leave_timeout }}"
  delegate_to: "{{ __pve_answering | first }}"
  run_once: true
  register: __pve_leave_plan
  any_errors_fatal: true

- name: Check whether Ceph can do without the nodes that are gone
  sddc.pve.pve_ceph_leave: &forget
    cluster_name: "{{ cluster_name }}"
    lost: "{{ item }}"
    audit: "{{ pve_audit }}"
  check_mode: true
  changed_when: false
  loop: "{{ __pve_leave_plan.lost }}"
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

- name: Check whether the nodes can be removed
  sddc.pve.pve_cluster_member:
    cluster_name: "{{ cluster_name }}"
    state: absent
    nodes: "{{ __pve_leave_plan.turns | map(attribute='node') }}"
    guests: "{{ pve_leave_guests }}"
    ignore: "{{ __pve_leave_plan.removal_ignores }}"
    member_keys: "{{ __pve_leave_plan.member_keys }}"
    # What the cluster has not noticed yet of a node that was just switched off is waited for.
    timeout: "{{ pve_leave_timeout }}"
  check_mode: true
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  register: __pve_leave_look
  changed_when: false
  failed_when:
    - __pve_leave_look.failed | default(false)
    - __pve_leave_look.refusals | default(['error']) | difference(__pve_leave_plan.foreseen) | length > 0
  # All or none: nothing has changed yet.
  any_errors_fatal: true

- name: Report unknown node names
  ansible.builtin.debug:
    msg: "{{ __pve_leave_unknown }}"
  run_once: true
  when: __pve_leave_unknown | length > 0

- name: Check whether the nodes can be separated
  sddc.pve.pve_cluster_reset:
    confirm: "{{ cluster_name }}"
    scope: leaving
    guests: "{{ pve_leave_guests }}"
    ignore: "{{ __pve_leave_plan.separation_ignores }}"
  check_mode: true
  changed_when: false
  when: inventory_hostname in __pve_leave_plan.separated
  any_errors_fatal: true

- name: Check the QNetd host, which the quorum device needs again afterwards
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: host
  when: __pve_leave_plan.device == 'returns'

- name: Let the nodes leave, while high availability is disarmed
  block:
    - name: Disarm high availability
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        lifetime: "{{ __pve_leave_plan.lifetime }}"
        audit: "{{ pve_audit }}"
      delegate_to: "{{ __pve_leave_member_host }}"
      run_once: true
      when: __pve_leave_plan.disarm
      any_errors_fatal: true

    - name: Let the nodes leave, while a quorum device is out
      block:
        - name: Take the quorum device out
          ansible.builtin.include_role:
            name: sddc.pve.qdevice
            tasks_from: pause
          when: __pve_leave_plan.device is string

        - name: Let one node after the other leave
          ansible.builtin.include_tasks: node.yml
          loop: "{{ __pve_leave_plan.turns }}"
          loop_control:
            loop_var: __pve_turn
            label: "{{ __pve_turn.name }}"
      always:
        - name: Set the quorum device up again where the nodes need one
          ansible.builtin.include_role:
            name: sddc.pve.qdevice
            tasks_from: resume
          # For nodes that join again, the role cluster does so afterwards.
          when: __pve_leave_plan.device is string and not __pve_leave_returns | default(false)
  always:
    # Also what an earlier run has left that was cut off.
    - name: Arm high availability again
      sddc.pve.pve_ha_disarm:
        cluster_name: "{{ cluster_name }}"
        state: absent
      delegate_to: "{{ __pve_leave_member_host }}"
      run_once: true
      when: pve_ha_disarm | bool

- name: Remove lost nodes from Ceph
  sddc.pve.pve_ceph_leave: *forget
  loop: "{{ __pve_leave_plan.lost }}"
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

# A member may have identified a key that the members before it could not, or Proxmox VE may have merged one back.
- name: Search the members for keys of the removed nodes
  sddc.pve.pve_cluster_member:
    cluster_name: "{{ cluster_name }}"
    state: absent
    nodes: "{{ __pve_leave_plan.turns | map(attribute='node') }}"
    ignore: "{{ __pve_leave_plan.removal_ignores }}"
    member_keys: "{{ __pve_leave_plan.member_keys }}"
  check_mode: true
  changed_when: false
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_plan.members }}"
  register: __pve_leave_keys
  when: not ansible_check_mode
  run_once: true

- name: Check that the removed nodes cannot log in
  ansible.builtin.assert:
    that: __pve_leave_open | length == 0
    fail_msg: >-
      The nodes were removed, but can still log in as root on {{ __pve_leave_open | map(attribute='item') | join(', ') }}:
      follow the warnings above and run this again,
      or delete their keys from {{ __pve_leave_open | map(attribute='key_files') | flatten | unique | join(', ') }}
    quiet: true
  when: not ansible_check_mode
  run_once: true

- name: Validate the remaining cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_leave_plan.staying }}"
    timeout: "{{ pve_validate_timeout }}"
  when:
    - inventory_hostname in __pve_leave_plan.members
    - not ansible_check_mode

- name: Validate the remaining cluster from members outside of --limit
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_leave_plan.staying }}"
    timeout: "{{ pve_validate_timeout }}"
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_outside }}"
  when: not ansible_check_mode
  run_once: true
