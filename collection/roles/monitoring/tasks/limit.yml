---
- name: Read the access restriction
  ansible.builtin.command:
    argv: [cat, "{{ __pve_exporter_limit }}"]
  register: __pve_limit
  changed_when: false
  failed_when: __pve_limit.rc > 1
  check_mode: false
