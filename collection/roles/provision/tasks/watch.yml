---
# This file includes itself until every node is ready or has failed. The recursion ends because each installation phase has a timeout.
- name: Wait for the installation to progress
  sddc.pve.pve_provision_info:
    nodes: "{{ __pve_awaited }}"
    seen: "{{ __pve_progress.lines | default([]) }}"
    # Collecting changes for this long keeps the output short, regardless of the number of nodes.
    interval: 10
  delegate_to: "{{ __pve_provisioner }}"
  run_once: true
  register: __pve_progress

- name: Show the progress of the installation
  ansible.builtin.debug:
    msg: "{{ __pve_progress.lines | join('\n') if __pve_is_yaml else __pve_progress.lines }}"
  run_once: true

- name: Keep waiting
  ansible.builtin.include_tasks: watch.yml
  when: not __pve_progress.is_over
