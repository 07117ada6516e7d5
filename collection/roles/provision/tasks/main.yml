---
- name: Check that the service has a host
  ansible.builtin.assert:
    that: __pve_provisioner in hostvars
    fail_msg: >-
      the answer service has no host: put one that the machines reach, any Debian, into the group
      {{ pve_provision_group }} of the inventory
    quiet: true
  run_once: true
  any_errors_fatal: true

- name: Install the nodes
  ansible.builtin.include_tasks: install.yml
  when: pve_provision_state == 'present'

- name: Remove the service
  sddc.pve.pve_provision:
    cluster_name: "{{ cluster_name }}"
    state: absent
    reinstall: "{{ __pve_reinstall }}"
    audit: "{{ pve_audit }}"
  delegate_to: "{{ __pve_provisioner }}"
  run_once: true
  when: pve_provision_state == 'absent'
