---
- name: Gather node facts
  ansible.builtin.include_role: &gather
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_requested_names: "{{ __pve_upgrade_requested }}"
    __pve_must_be_complete: true

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: An upgrade requires every node to be available. To upgrade only some nodes, list them in pve_upgrade_nodes

# This must precede the validation, because a node whose packages are only partly upgraded is not healthy.
- name: Finish any operation left by an earlier run
  sddc.pve.pve_upgrade:
    cluster_name: "{{ cluster_name }}"
    to: "{{ pve_upgrade_to }}"
    state: resumed
    accept: "{{ __pve_upgrade_accepted }}"
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_upgrade_timeout }}"
  register: __pve_resumed
  any_errors_fatal: true

- name: Check that Ansible is not running on a node that must reboot
  ansible.builtin.assert:
    that: not (__pve_resumed.is_controller and __pve_resumed.stage == 'installed')
    fail_msg: the playbook is running on {{ __pve_name }}, which must be rebooted to finish its upgrade. Run it from another host
    quiet: true
  any_errors_fatal: true

- name: Finish any node upgrade that an earlier run started
  ansible.builtin.include_tasks: finish.yml
  loop: "{{ __pve_upgrade_stages | dict2items | selectattr('value', 'in', ['installed', 'rebooted']) | map(attribute='key') | list }}"
  loop_control:
    loop_var: __pve_updating
  vars:
    __pve_is_rebooted: "{{ __pve_upgrade_stages[__pve_updating] == 'rebooted' }}"
  when: not ansible_check_mode and __pve_upgrade_only_ceph == ''

- name: Validate the cluster before making changes
  ansible.builtin.include_role:
    name: sddc.pve.update
    tasks_from: validate
  vars:
    # Ceph daemons that an earlier run restarted may still be recovering.
    __pve_waits_until_stable: "{{ not ansible_check_mode }}"

- name: Gather node facts again
  ansible.builtin.include_role: *gather
  vars:
    __pve_requested_names: "{{ __pve_upgrade_requested }}"

- name: Check that all nodes are still in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: An upgrade requires every node to be available

- name: Gather each node's capacity for guests
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: capacity

- name: Check that each node is ready for the new release
  sddc.pve.pve_upgrade_info:
    cluster_name: "{{ cluster_name }}"
    to: "{{ pve_upgrade_to }}"
    ceph: "{{ __pve_upgrade_only_ceph or omit }}"
    accept: "{{ __pve_upgrade_accepted }}"
    nodes: "{{ __pve_nodes_with_capacity }}"
    shutdown: "{{ pve_maintenance_shutdown }}"
    local_disks: "{{ pve_maintenance_local_disks }}"
    migrate_back: "{{ pve_maintenance_return }}"
    ignore: "{{ __pve_upgrade_user_ignored }}"
  register: __pve_readiness
  changed_when: ansible_check_mode and __pve_readiness.is_due | default(false)
  any_errors_fatal: true

- name: Plan the upgrade
  sddc.pve.pve_upgrade_plan_info:
    to: "{{ pve_upgrade_to }}"
    ceph: "{{ __pve_upgrade_only_ceph or omit }}"
    nodes: "{{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_readiness') }}"
    only: "{{ __pve_found.values() | list }}"
    controllers: "{{ __pve_controllers }}"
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
    loop_var: __pve_ceph_step
  when: not ansible_check_mode

- name: Upgrade one node at a time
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

- name: Show the remaining manual steps
  ansible.builtin.debug:
    msg: "{{ __pve_manual_steps | to_nice_yaml(width=1000) if __pve_is_yaml else __pve_manual_steps }}"
  vars:
    __pve_manual_steps: >-
      {{ __pve_host_of | sddc.pve.collect(hostvars, '__pve_upgrade_remaining_steps') | dict2items | selectattr('value') | items2dict
      | combine({'the cluster': __pve_completed.left | default(['Upgrade the remaining nodes soon to avoid running mixed releases for long.'])}) }}
  run_once: true
  when: not ansible_check_mode and __pve_upgrade_only_ceph == ''
