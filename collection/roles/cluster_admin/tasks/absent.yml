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

# A login lasts beyond the keys that opened it, and systemd keeps the user's manager for some seconds after the last one.
- name: Stop the user's processes
  ansible.builtin.command:
    argv: [loginctl, terminate-user, "{{ pve_admin_user }}"]
  # Nobody of that name is logged in, as a rule; removing the user fails where something of it runs on.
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
