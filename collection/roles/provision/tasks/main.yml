---
- name: Check that there is a host for the answer service
  ansible.builtin.assert:
    that: __pve_provisioner in hostvars
    fail_msg: >-
      there is no host for the answer service: add any Debian host that the machines can reach to the inventory group
      {{ pve_provision_group }}
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Install the nodes
  ansible.builtin.include_tasks: install.yml
  when: pve_provision_state == 'present'

- name: Remove the answer service
  sddc.pve.pve_provision:
    cluster_name: "{{ cluster_name }}"
    state: absent
    reinstall: "{{ __pve_reinstall }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_provisioner }}"
  run_once: true
  when: pve_provision_state == 'absent'
