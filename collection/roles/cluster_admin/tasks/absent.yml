---
- name: Remove the sudo rule, then the user's files
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - "{{ __pve_admin_rule }}"
    - "{{ __pve_admin_home }}"
    - "{{ __pve_admin_directory }}"
    - /usr/local/lib/sddc-pve/admin
  register: __pve_admin_files_removed

# A session outlives the key that opened it, and systemd keeps the user's service manager running for a few seconds after the last session
# ends.
- name: Stop the user's processes
  ansible.builtin.command:
    argv: [loginctl, terminate-user, "{{ pve_admin_user }}"]
  # This command usually fails, because the user is not logged in. If any of the user's processes survive, the next task fails.
  failed_when: false
  changed_when: false

- name: Remove the user
  ansible.builtin.user:
    name: "{{ pve_admin_user }}"
    state: absent
  register: __pve_admin_removed
  until: __pve_admin_removed is success
  retries: 20
  delay: 1
