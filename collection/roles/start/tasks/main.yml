---
- name: Wait until the nodes are reachable
  ansible.builtin.wait_for_connection:
    timeout: "{{ pve_start_timeout }}"
  register: __pve_booted
  # The play continues with the reachable nodes, and the validation reports any missing ones.
  failed_when: false
  when: not ansible_check_mode

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true

# Members wait for each other to preserve the startup order. The operation must therefore be running on all of them before the play waits
# for any one of them, regardless of the number of forks.
- name: Start the guests in the background
  sddc.pve.pve_start:
    cluster_name: "{{ cluster_name }}"
    skip: "{{ [pve_start_skip] | flatten | map('string') }}"
    wait: false
    timeout: "{{ pve_start_timeout }}"
    audit: "{{ pve_audit }}"
  when: __pve_info.info is defined and not ansible_check_mode
  register: __pve_starting

- name: Show which guests are starting
  ansible.builtin.debug:
    msg: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_starting.msg')).values() | list }}"
  run_once: true
  when: not ansible_check_mode

- name: Wait until the guests are running
  sddc.pve.pve_start:
    cluster_name: "{{ cluster_name }}"
    skip: "{{ [pve_start_skip] | flatten | map('string') }}"
    timeout: "{{ pve_start_timeout }}"
    audit: "{{ pve_audit }}"
  when: __pve_info.info is defined
  register: __pve_started

- name: Show which guests were started
  ansible.builtin.debug:
    msg: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_started.msg')).values() | list }}"
  run_once: true

- name: Validate the cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    headline: the start has finished on this node, but the cluster has other problems
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    timeout: "{{ pve_validate_timeout }}"
  when: __pve_info.info is defined and not ansible_check_mode
