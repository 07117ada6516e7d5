---
- name: Check that every node takes part
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: everyone
  vars:
    __pve_why: each node holds the keys of all

- name: Check the name of the user
  ansible.builtin.assert:
    that:
      - pve_admin_user is match('^[a-z_][a-z0-9_-]{0,30}$')
      - pve_admin_user != 'root'
    fail_msg: pve_admin_user must be a plain name other than root ({{ pve_admin_user }})
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Look for an account of that name
  ansible.builtin.getent:
    database: passwd
    key: "{{ pve_admin_user }}"
    fail_key: false

- name: Refuse an account that this role did not create
  ansible.builtin.assert:
    that: __pve_admin_account is none or __pve_admin_account[4] == __pve_admin_home
    fail_msg: >-
      {{ pve_admin_user }} is an account of {{ __pve_name }} already, with home {{ __pve_admin_account[4] | default('none', true) }}: it
      would lose its password, its home and its keys. Choose another pve_admin_user
    quiet: true
  any_errors_fatal: true
  vars:
    __pve_admin_account: "{{ ansible_facts.getent_passwd[pve_admin_user] }}"

- name: Create or remove the user
  ansible.builtin.include_tasks: "{{ pve_admin_state }}.yml"
