---
- name: Check that an archive and its password are specified
  ansible.builtin.assert:
    that: pve_archive is defined and pve_archive_password is defined
    fail_msg: set pve_archive to the path of the archive, and set pve_archive_password in a vault
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Inspect the archive on the controller
  ansible.builtin.stat:
    path: "{{ __pve_archive_file }}"
    follow: true
    get_checksum: false
  delegate_to: localhost
  vars: &controller
    ansible_become: false
  register: __pve_archive_stat
  run_once: true
  any_errors_fatal: true

- name: Check the type and size of the archive file
  ansible.builtin.assert:
    that: __pve_archive_stat.stat.isreg | default(false) and __pve_archive_stat.stat.size <= 20 * 1024 * 1024
    fail_msg: >-
      nothing was changed: {{ __pve_archive_file }}
      {{ 'is larger than 20 MiB, so it cannot be a cluster archive' if __pve_archive_stat.stat.isreg | default(false) else 'is not a file' }}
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

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: "{{ __pve_restore_only | length > 0 }}"
    __pve_requested_names: "{{ __pve_gone }}"
    __pve_requested_may_be_gone: true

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
  delegate_to: "{{ __pve_best_member if __pve_restore_only else __pve_reachable | first }}"
  vars:
    # Freshly installed nodes get the name that is in the archive.
    __pve_new_cluster_name: "{{ omit }}"
  register: __pve_restored
  run_once: true
  any_errors_fatal: true

- name: Show the result of the restore
  ansible.builtin.debug:
    msg: "{{ __pve_restored.msg }}"
  run_once: true

- name: Rejoin the other members
  ansible.builtin.include_role:
    name: sddc.pve.reinstate
    tasks_from: members
  vars:
    __pve_reinstated: "{{ __pve_restored.members }}"
    __pve_reinstate_gone: "{{ __pve_restored.gone }}"
  when: __pve_restored.members is defined and not ansible_check_mode
