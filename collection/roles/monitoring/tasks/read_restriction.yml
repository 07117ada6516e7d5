---
- name: Read the access restriction
  ansible.builtin.command:
    argv: [cat, "{{ __pve_restriction_file }}"]
  register: __pve_restriction
  changed_when: false
  failed_when: __pve_restriction.rc > 1
  check_mode: false
