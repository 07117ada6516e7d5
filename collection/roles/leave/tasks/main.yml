---
- name: Check that nodes are specified
  ansible.builtin.assert:
    that: pve_leave_nodes | length > 0
    fail_msg: specify the nodes to remove, for example with -e 'pve_remove=node4' (sddc.pve.remove) or -e 'pve_rejoin=node4' (sddc.pve.rejoin)
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true
    __pve_requested_names: "{{ pve_leave_nodes }}"
    # A node that is in neither the inventory nor corosync.conf may still have leftovers.
    __pve_requested_may_be_gone: "{{ not pve_leave_reachable | bool }}"

- name: Plan the removal
  sddc.pve.pve_leave_plan_info:
    cluster_name: "{{ cluster_name }}"
    nodes: >-
      {{ (__pve_reachable | sddc.pve.collect(hostvars, '__pve_info.info', into=__pve_node_of,
      only=['node', 'state', 'cluster', 'ha', 'root_keys', 'guests'])).values() | list }}
    # Pass the actual node names, regardless of how the user specified the nodes.
    leave: "{{ pve_leave_nodes | map('extract', __pve_found) }}"
    unknown: "{{ __pve_inventory.unknown | list }}"
    reachable: "{{ pve_leave_reachable }}"
    returns: "{{ __pve_leave_returns | default(false) }}"
    migrate: "{{ pve_leave_migrate }}"
    guests: "{{ __pve_leave_kept }}"
    has_qnetd: "{{ __pve_has_qnetd }}"
    excluded: "{{ groups[pve_group] | difference(ansible_play_hosts_all) }}"
    ignore: "{{ query('sddc.pve.ignored', 'removal', pve_leave_ignore, about=pve_leave_nodes | map('extract', __pve_found) | list) }}"
    disarm: "{{ pve_ha_disarm }}"
    timeout: "{{ pve_leave_timeout }}"
  delegate_to: "{{ __pve_reachable | first }}"
  run_once: true
  register: __pve_leave_plan
  any_errors_fatal: true

- name: Check whether the lost nodes can be removed from Ceph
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

- name: Find the newest replicas of the lost nodes' guests
  sddc.pve.pve_failover: &failover
    nodes: "{{ __pve_leave_unreachable }}"
    guests: "{{ pve_failover_guests }}"
    during: remove
    addresses: "{{ __pve_leave_plan.addresses }}"
    ignore: "{{ __pve_leave_plan.removal_ignores }}"
    audit: "{{ pve_audit }}"
  check_mode: true
  changed_when: ansible_check_mode and __pve_leave_replicas.changed
  delegate_to: "{{ __pve_leave_member_host }}"
  register: __pve_leave_replicas
  when: __pve_leave_unreachable | length > 0
  run_once: true
  any_errors_fatal: true

- name: Show the replicas of the guests without HA
  ansible.builtin.debug:
    msg: "{{ __pve_leave_replicas.replicas + ([] if __pve_leave_failovers else [__pve_leave_failover_hint]) }}"
  when: __pve_leave_replicas.replicas | default([]) | length > 0
  run_once: true

- name: Check whether the nodes can be removed
  sddc.pve.pve_cluster_member:
    cluster_name: "{{ cluster_name }}"
    state: absent
    nodes: "{{ __pve_leave_plan.turns | map(attribute='node') }}"
    guests: "{{ __pve_leave_kept }}"
    moving_guests: "{{ __pve_leave_failovers + __pve_leave_plan.moving }}"
    ignore: "{{ __pve_leave_plan.removal_ignores }}"
    foreseen: "{{ __pve_leave_plan.foreseen }}"
    member_keys: "{{ __pve_leave_plan.member_keys }}"
    # If a node was just powered off, the module waits until the cluster has detected this.
    timeout: "{{ pve_leave_timeout }}"
  check_mode: true
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  register: __pve_leave_check
  # A preview skips the removal itself, and Ansible shows a diff only for a change.
  changed_when: ansible_check_mode and __pve_leave_check.changed
  # Nothing has been changed yet, so a failure on one node stops all nodes.
  any_errors_fatal: true

- name: Report unknown node names
  ansible.builtin.debug:
    msg: "{{ __pve_leave_unknown }}"
  run_once: true
  when: __pve_leave_unknown | length > 0

- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity
  when: __pve_leave_plan.moving | length > 0 or __pve_leave_uses_ha

- name: Plan where the guests and replicas go
  ansible.builtin.include_tasks: plan_guests.yml
  when: __pve_leave_affects_guests

- name: Check whether the nodes can be separated
  sddc.pve.pve_cluster_reset:
    confirm: "{{ cluster_name }}"
    scope: leaving
    guests: "{{ pve_leave_guests }}"
    moving_guests: "{{ __pve_leave_plan.moving }}"
    ignore: "{{ __pve_leave_plan.separation_ignores }}"
  check_mode: true
  changed_when: false
  when: inventory_hostname in __pve_leave_plan.separated
  any_errors_fatal: true

- name: Check the QNetd host that is needed to restore the quorum device
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: host
  when: __pve_leave_plan.device == 'returns'

- name: Check whether the remaining nodes can get a quorum device
  ansible.builtin.include_role:
    name: sddc.pve.qdevice
    tasks_from: foresee
  vars:
    __pve_qdevice_leaving: "{{ __pve_leave_names }}"
    __pve_qdevice_staying: "{{ __pve_leave_members }}"
  when: __pve_leave_plan.adds_device

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change:
      leaving: "{{ __pve_leave_names }}"
      has_quorum_device: "{{ __pve_leave_plan.has_device if __pve_leave_plan.adds_device or __pve_leave_plan.device is string else none }}"
      moves: "{{ __pve_leave_guest_plan.moves | default([]) | items2dict(key_name='vmid', value_name='to') }}"
      new_jobs: "{{ __pve_leave_guest_plan.jobs | default([]) }}"
    __pve_staying_member: "{{ __pve_leave_member_host }}"
  when: not __pve_leave_returns | default(false)

# The validation would reject these problems after the removal.
- name: Check that the remaining members are healthy
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: "the change was not started: fix the following problems, or add their IDs to pve_ignore_checks"
    ignore: "{{ query('sddc.pve.ignored', 'validation', __pve_leave_resolved_findings) }}"
    # The run finishes an interrupted operation, and clocks-agree does not tell whether the wrong clock is that of a leaving node.
    skip: >-
      {{ ['ceph', 'ha', 'api-reachable', 'migration-login', 'no-remnants', 'clocks-agree']
      + (['qdevice-votes'] if __pve_leave_plan.device is string else []) }}
    timeout: 20
  check_mode: true
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_members | select('in', __pve_leave_represented) | list }}"
  when: __pve_leave_plan.is_optional
  any_errors_fatal: true

# If another controller admitted a node while one leaves, both votes would be missing, and the cluster could lose quorum.
- name: Remove the nodes while the members are locked
  block:
    - name: Lock the members
      ansible.builtin.import_tasks: lock.yml

    - name: Start the requested guests from their replicas
      sddc.pve.pve_failover: *failover
      delegate_to: "{{ __pve_leave_member_host }}"
      when: __pve_leave_failovers | length > 0 and not ansible_check_mode
      run_once: true
      any_errors_fatal: true

    - name: Move the guests and replicas
      ansible.builtin.include_tasks: move_guests.yml
      when: __pve_leave_affects_guests and not ansible_check_mode

    - name: Remove the nodes
      ansible.builtin.import_tasks: remove.yml
  always:
    - name: Unlock the members
      sddc.pve.pve_node_lock:
        state: unlocked
        owner: "{{ __pve_leave_lock_owner }}"
      delegate_to: "{{ item }}"
      loop: "{{ __pve_leave_members }}"
      run_once: true

- name: Remove lost nodes from Ceph
  sddc.pve.pve_ceph_leave: *forget
  loop: "{{ __pve_leave_plan.lost }}"
  delegate_to: "{{ __pve_leave_member_host }}"
  run_once: true
  any_errors_fatal: true

# One member may have identified a key that the previous members could not, or Proxmox VE may have merged a key back in.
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
  loop: "{{ __pve_leave_members }}"
  register: __pve_leave_keys
  when: not ansible_check_mode
  run_once: true

- name: Check that the removed nodes cannot log in
  ansible.builtin.assert:
    that: __pve_leave_exposed | length == 0
    fail_msg: >-
      the nodes were removed, but can still log in as root on {{ __pve_leave_exposed | map(attribute='item') | join(', ') }}: follow the
      warnings above and run the playbook again, or delete their keys from
      {{ __pve_leave_exposed | map(attribute='key_files') | flatten | unique | join(', ') }}
    quiet: true
  when: not ansible_check_mode
  run_once: true

# If the nodes rejoin, a failure would leave them outside the cluster. The cluster role reports any problems instead.
- name: Validate the remaining cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: the removal of {{ __pve_leave_names | join(', ') }} has finished, but the cluster has other problems
    report_only: "{{ __pve_leave_returns | default(false) }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha, guest-services]
    nodes: "{{ __pve_leave_plan.staying }}"
    timeout: "{{ pve_validate_timeout }}"
  when:
    - inventory_hostname in __pve_leave_plan.members
    - not ansible_check_mode

- name: Validate the remaining cluster from members excluded by --limit
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: the removal of {{ __pve_leave_names | join(', ') }} has finished, but the cluster has other problems
    report_only: "{{ __pve_leave_returns | default(false) }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha, guest-services]
    nodes: "{{ __pve_leave_plan.staying }}"
    timeout: "{{ pve_validate_timeout }}"
  delegate_to: "{{ item }}"
  loop: "{{ __pve_leave_outside }}"
  when: not ansible_check_mode
  run_once: true
