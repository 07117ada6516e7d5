---
- name: Gather the facts of the nodes
  ansible.builtin.include_role: &gather
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_asked: "{{ __pve_upgrade_asked }}"

- name: Check that every node takes part
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: everyone
  vars:
    __pve_why: no node is upgraded while another is missing. To upgrade only some, name them in pve_upgrade_nodes

# Before the cluster is validated: a node in the middle of its packages is not healthy.
- name: Finish what an earlier run began
  sddc.pve.pve_upgrade:
    cluster_name: "{{ cluster_name }}"
    to: "{{ pve_upgrade_to }}"
    state: resumed
    accept: "{{ pve_upgrade_accept }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_upgrade_timeout }}"
  register: __pve_resumed
  any_errors_fatal: true

- name: Bring back a node that an earlier run has upgraded
  ansible.builtin.include_tasks: back.yml
  loop: "{{ __pve_upgrade_stages | dict2items | selectattr('value', 'in', ['installed', 'rebooted']) | map(attribute='key') | list }}"
  loop_control:
    loop_var: __pve_updating
  vars:
    __pve_is_rebooted: "{{ __pve_upgrade_stages[__pve_updating] == 'rebooted' }}"
  when: not ansible_check_mode and __pve_upgrade_only_ceph == ''

- name: Validate the cluster before anything changes
  ansible.builtin.include_role:
    name: sddc.pve.update
    tasks_from: validate
  vars:
    # Daemons of Ceph that an earlier run restarted may still recover.
    __pve_settles: "{{ not ansible_check_mode }}"

- name: Gather the facts of the nodes as they are now
  ansible.builtin.include_role: *gather
  vars:
    __pve_asked: "{{ __pve_upgrade_asked }}"

- name: Ask the nodes what they have for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: room

- name: Check each node for the new release
  sddc.pve.pve_upgrade_info:
    cluster_name: "{{ cluster_name }}"
    to: "{{ pve_upgrade_to }}"
    ceph: "{{ __pve_upgrade_only_ceph or omit }}"
    accept: "{{ pve_upgrade_accept }}"
    nodes: "{{ __pve_nodes_with_room }}"
    shutdown: "{{ pve_maintenance_shutdown }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    migrate_back: "{{ pve_maintenance_return }}"
    ignore: "{{ __pve_upgrade_forecasts }}"
  register: __pve_readiness
  changed_when: ansible_check_mode and __pve_readiness.is_due | default(false)
  any_errors_fatal: true

# The connection of a play or of the command line is not among hostvars.
- name: Note where this playbook runs
  ansible.builtin.set_fact:
    __pve_controller: "{{ __pve_name if ansible_connection | default('ssh') == 'local' else none }}"

- name: Plan the upgrade
  sddc.pve.pve_upgrade_plan_info:
    to: "{{ pve_upgrade_to }}"
    ceph: "{{ __pve_upgrade_only_ceph or omit }}"
    nodes: "{{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_readiness') }}"
    only: "{{ __pve_found.values() | list }}"
    controllers: "{{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_controller') | list }}"
  run_once: true
  register: __pve_upgrade_plan
  any_errors_fatal: true

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ __pve_upgrade_plan.report | join('\n') if __pve_is_yaml else __pve_upgrade_plan.report }}"
  run_once: true

- name: Upgrade Ceph
  ansible.builtin.include_tasks: ceph.yml
  loop: "{{ __pve_upgrade_plan.ceph }}"
  loop_control:
    loop_var: __pve_turn
  when: not ansible_check_mode

- name: Upgrade one node after the other
  ansible.builtin.include_tasks: node.yml
  loop: "{{ __pve_upgrade_plan.order }}"
  loop_control:
    loop_var: __pve_updating
  when: not ansible_check_mode

- name: Wait until the cluster has completed the upgrade
  sddc.pve.pve_upgrade:
    cluster_name: "{{ cluster_name }}"
    to: "{{ pve_upgrade_to }}"
    state: complete
    timeout: "{{ pve_update_settle_timeout }}"
  register: __pve_completed
  run_once: true
  when: __pve_upgrade_plan.is_last and not ansible_check_mode
  any_errors_fatal: true

- name: Show what is left for you
  ansible.builtin.debug:
    msg: "{{ __pve_left_over | to_nice_yaml(width=1000) if __pve_is_yaml else __pve_left_over }}"
  vars:
    __pve_left_over: >-
      {{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_upgrade_left')
      | combine({'the cluster': __pve_completed.left | default(['Keep the time with two releases short.'])}) }}
  run_once: true
  when: not ansible_check_mode and __pve_upgrade_only_ceph == ''
