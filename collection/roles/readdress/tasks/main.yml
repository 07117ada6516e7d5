---
- name: Find the address at which each node responds
  ansible.builtin.include_tasks: connect.yml
  when: pve_new_address is defined

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather

- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: Every member must learn the new addresses

- name: Plan the change, and search for the old addresses
  sddc.pve.pve_readdress:
    cluster_name: "{{ cluster_name }}"
    step: inspect
    hosts: "{{ __pve_hosts }}"
    addresses: "{{ __pve_new_addresses }}"
    gateway: "{{ __pve_own_gateway }}"
  when: inventory_hostname in __pve_readdress_members + [__pve_readdress_host]
  register: __pve_move
  any_errors_fatal: true

- name: Check that the cluster can be changed
  ansible.builtin.include_tasks: check.yml
  when: __pve_move.is_due | default(false)

- name: Move the members to their new addresses
  ansible.builtin.include_tasks: move.yml
  when: __pve_move.is_due | default(false) and not ansible_check_mode

- name: Show what to change afterwards
  ansible.builtin.debug:
    msg: "{{ lookup('sddc.pve.copyable', __pve_move.advice) }}"
  when: inventory_hostname == __pve_readdress_host
