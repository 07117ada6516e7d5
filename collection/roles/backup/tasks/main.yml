---
- name: Inspect the archive directory on the controller
  ansible.builtin.stat:
    path: "{{ __pve_archive_dir }}"
    follow: true
  delegate_to: localhost
  vars: &controller
    ansible_become: false
  register: __pve_archive_stat
  run_once: true
  any_errors_fatal: true

- name: Check the directory and the password
  ansible.builtin.assert:
    that: __pve_archive_stat.stat.isdir | default(false) and pve_archive_password is defined
    fail_msg: >-
      {{ '%s is not a directory: create it, or specify another directory in pve_archive_dir' | format(__pve_archive_dir)
      if pve_archive_password is defined
      else 'the archive contains all keys of the cluster and must be encrypted: set pve_archive_password in a vault' }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Check that the password is a string
  ansible.builtin.assert:
    that: pve_archive_password is string or pve_archive_password is vault_encrypted
    fail_msg: >-
      pve_archive_password is not a string, so the archive could be encrypted with a different password from the one you wrote: put the
      password in quotes
    quiet: true
  run_once: true
  any_errors_fatal: true

# ansible-runner mounts a job's directory at /runner in the container.
- name: Check that the archive will outlive the job's container
  ansible.builtin.include_tasks: container.yml
  when:
    - awx_job_id is defined or lookup('ansible.builtin.env', 'AWX_ISOLATED_DATA_DIR')[:8] == '/runner/'
    - not pve_archive_temporary | bool

- name: Gather node facts
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: gather
  vars:
    __pve_may_be_offline: true

- name: Create the archive
  sddc.pve.pve_backup:
    cluster_name: "{{ cluster_name }}"
    password: "{{ pve_archive_password }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_best_member }}"
  register: __pve_backup
  run_once: true
  any_errors_fatal: true

- name: Store the archive on the controller
  when: not ansible_check_mode
  run_once: true
  any_errors_fatal: true
  block:
    - name: Build the file name from the controller's time
      ansible.builtin.set_fact:
        __pve_backup_file: "{{ __pve_archive_dir }}/{{ cluster_name }}-{{ now(utc=true, fmt='%Y%m%dT%H%M%SZ') }}.tar.gz.age"

    - name: Write the file under a temporary name
      ansible.builtin.copy:
        content: "{{ __pve_backup.content }}"
        dest: "{{ __pve_backup_file }}.unverified"
        mode: "0600"
        force: false
      delegate_to: localhost
      vars: *controller
      diff: false
      register: __pve_archive_written

    # The temporary file keeps a concurrent run from taking the name after this task.
    - name: Look for an archive with the same name
      ansible.builtin.stat:
        path: "{{ __pve_backup_file }}"
        get_checksum: false
      delegate_to: localhost
      vars: *controller
      register: __pve_archive_namesake

    - name: Check that the file did not already exist
      ansible.builtin.assert:
        that: __pve_archive_written is changed and not __pve_archive_namesake.stat.exists
        fail_msg: "no archive was written, because the name {{ __pve_backup_file }} is taken: check the controller's clock and run the playbook again"
        quiet: true

    - name: Read the file back
      ansible.builtin.slurp:
        src: "{{ __pve_backup_file }}.unverified"
      delegate_to: localhost
      vars: *controller
      register: __pve_archive_read

    - name: Verify that the file can be decrypted
      sddc.pve.pve_backup_info:
        content: "{{ __pve_archive_read.content }}"
        password: "{{ pve_archive_password }}"
      delegate_to: "{{ __pve_best_member }}"
      register: __pve_archive_opened

    - name: Give the verified file its final name
      ansible.builtin.command:
        argv: [mv, "{{ __pve_backup_file }}.unverified", "{{ __pve_backup_file }}"]
      delegate_to: localhost
      vars: *controller
      changed_when: true

    - name: Show the contents of the archive
      ansible.builtin.debug:
        msg: "{{ __pve_backup_file }} contains {{ __pve_archive_opened.msg }}"
  always:
    - name: Delete the file if it was not verified  # noqa: no-handler
      ansible.builtin.file:
        path: "{{ __pve_backup_file }}.unverified"
        state: absent
      delegate_to: localhost
      vars: *controller
      when: __pve_archive_written.changed | default(false)
