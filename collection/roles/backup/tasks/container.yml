---
- name: Find the mount point of the archive directory
  ansible.builtin.command:
    argv: [stat, --format=%m, "{{ __pve_archive_dir }}/."]
  delegate_to: localhost
  vars:
    ansible_become: false
  register: __pve_archive_mount
  changed_when: false
  check_mode: false
  run_once: true
  any_errors_fatal: true

# ansible-runner keeps the job's directory, but AWX deletes it.
- name: Check that the directory is on a volume
  ansible.builtin.assert:
    that: __pve_archive_mount.stdout not in (['/', '/runner', '/runner/project'] if awx_job_id is defined else ['/'])
    fail_msg: >-
      {{ __pve_archive_dir }} is discarded when the job ends, so no archive was written: set pve_archive_dir to a mounted volume, or set
      pve_archive_temporary=true if your playbook copies the archive elsewhere
    quiet: true
  run_once: true
  any_errors_fatal: true
