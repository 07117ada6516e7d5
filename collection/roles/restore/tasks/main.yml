---
- name: Check that an archive and its password are named
  ansible.builtin.assert:
    that: pve_archive is defined and pve_archive_password is defined
    fail_msg: name the archive's file in pve_archive, and set pve_archive_password, in a vault
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Look for the archive on the controller
  ansible.builtin.stat:
    path: "{{ __pve_archive_file }}"
    follow: true
    get_checksum: false
  delegate_to: localhost
  vars: &controller
    ansible_become: false
  register: __pve_archive_place
  run_once: true
  any_errors_fatal: true

- name: Check the archive's file
  ansible.builtin.assert:
    that: __pve_archive_place.stat.isreg | default(false) and __pve_archive_place.stat.size <= 20 * 1024 * 1024
    fail_msg: >-
      nothing has changed: {{ __pve_archive_file }}
      {{ 'is larger than 20 MiB, which no archive is' if __pve_archive_place.stat.isreg | default(false) else 'is not a file' }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Read the archive
  ansible.builtin.slurp:
    src: "{{ __pve_archive_file }}"
  delegate_to: localhost
  vars: *controller
  register: __pve_archive_read
  run_once: true
  any_errors_fatal: true

- name: Gather the facts of the nodes
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_off: "{{ __pve_restore_only | length > 0 }}"
    __pve_asked: "{{ __pve_gone }}"
    __pve_asked_may_be_gone: true

- name: Restore from the archive
  sddc.pve.pve_restore:
    cluster_name: "{{ cluster_name }}"
    content: "{{ __pve_archive_read.content }}"
    password: "{{ pve_archive_password }}"
    only: "{{ __pve_restore_only }}"
    nodes: "{{ omit if __pve_restore_only else __pve_nodes_with_info }}"
    gone: "{{ __pve_gone | map('extract', __pve_found) }}"
    forks: "{{ ansible_forks }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member if __pve_restore_only else __pve_answering | first }}"
  register: __pve_restored
  run_once: true
  any_errors_fatal: true

- name: Show what is restored
  ansible.builtin.debug:
    msg: "{{ __pve_restored.msg }}"
  run_once: true

- name: Bring the other members back
  ansible.builtin.include_role:
    name: sddc.pve.reinstate
    tasks_from: members
  vars:
    __pve_reinstated: "{{ __pve_restored.members }}"
    __pve_reinstate_gone: "{{ __pve_restored.gone }}"
  when: __pve_restored.members is defined and not ansible_check_mode
