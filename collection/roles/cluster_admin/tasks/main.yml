---
- name: Check that all nodes are in the play
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: require_all
  vars:
    __pve_reason: Each node must store the keys of all nodes

- name: Check the user name
  ansible.builtin.assert:
    that:
      - pve_admin_user is match('^[a-z_][a-z0-9_-]{0,30}$')
      - pve_admin_user != 'root'
    fail_msg: pve_admin_user ({{ pve_admin_user }}) must be a plain user name other than root
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Look up an existing account with that name
  ansible.builtin.getent:
    database: passwd
    key: "{{ pve_admin_user }}"
    fail_key: false

- name: Refuse an account that this role did not create
  ansible.builtin.assert:
    that: __pve_admin_account is none or __pve_admin_account[4] == __pve_admin_home
    fail_msg: >-
      the account {{ pve_admin_user }} already exists on {{ __pve_name }} with the home directory
      {{ __pve_admin_account[4] | default('none', true) }}, and would lose its password, home directory and keys: choose a different
      pve_admin_user
    quiet: true
  any_errors_fatal: true
  vars:
    __pve_admin_account: "{{ ansible_facts.getent_passwd[pve_admin_user] }}"

- name: Create or remove the user
  ansible.builtin.include_tasks: "{{ pve_admin_state }}.yml"
