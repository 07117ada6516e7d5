---
- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_must_be_complete: true

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: An update requires every node to be available

- name: Finish any operation left by an earlier run
  sddc.pve.pve_update:
    cluster_name: "{{ cluster_name }}"
    state: idle
    timeout: "{{ pve_update_timeout }}"
  when:
    - __pve_info.info.operation is mapping
    - __pve_info.info.operation.kind in ['maintenance', 'update']
    - not ansible_check_mode
  any_errors_fatal: true

- name: Validate the cluster before making changes
  ansible.builtin.include_tasks: validate.yml
  vars:
    __pve_waits_until_stable: false

- name: Check for updates
  sddc.pve.pve_update_info:
    cluster_name: "{{ cluster_name }}"
    will_reboot: "{{ pve_update_reboot == 'always' }}"
    timeout: "{{ pve_update_timeout }}"
  register: __pve_updates
  changed_when: ansible_check_mode and (__pve_updates.is_due | default(false) or pve_update_reboot == 'always')
  any_errors_fatal: true

# Role defaults and play variables are not available through hostvars, so they are stored as a fact.
- name: Read the update settings of each node
  ansible.builtin.set_fact:
    __pve_update_settings:
      name: "{{ __pve_name }}"
      reboot: "{{ pve_update_reboot != 'never' }}"
      always_reboot: "{{ pve_update_reboot == 'always' }}"
      keeps_guests: "{{ pve_update_evacuate == 'reboot' }}"
      ignore: "{{ query('sddc.pve.ignored', 'maintenance', pve_maintenance_ignore) }}"

- name: Plan the order in which the nodes are updated
  sddc.pve.pve_update_plan_info:
    updates: "{{ dict(__pve_members | zip(groups[pve_group] | map('extract', hostvars, '__pve_updates'))) }}"
    settings: "{{ ansible_play_hosts | map('extract', hostvars, '__pve_update_settings') }}"
  run_once: true
  register: __pve_update_plan
  any_errors_fatal: true

- name: Show the pending updates
  ansible.builtin.debug:
    msg: "{{ __pve_update_plan.report | join('\n') if __pve_is_yaml else __pve_update_plan.report }}"
  run_once: true

# All nodes are checked before the first is taken out of service, because a guest that cannot be migrated would stop the update partway
# through.
- name: Check whether the guests can be migrated off their nodes
  ansible.builtin.include_role:
    name: sddc.pve.maintenance
    tasks_from: check
  vars:
    __pve_maintenance_ignored: "{{ __pve_update_plan.ignore[__pve_name].packages }}"
    __pve_due_nodes: "{{ __pve_update_plan.evacuated }}"
  when: __pve_update_plan.evacuated | length > 0

- name: Update one node at a time
  ansible.builtin.include_tasks: node.yml
  # The list from the initial plan is used throughout, even if the state has changed by the time a node is updated.
  loop: "{{ __pve_due_nodes }}"
  loop_control:
    loop_var: __pve_updating
  when: not ansible_check_mode
