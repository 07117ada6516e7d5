---
# Runs after nodes have joined or left, or have failed to do so. The device is restored only if the number of nodes is even.
- name: Query the current cluster membership
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Restore the quorum device or remove it permanently
  ansible.builtin.include_tasks: "{{ 'present' if __pve_qdevice_is_needed else 'absent' }}.yml"
  vars:
    __pve_qdevice_is_step: true
  when:
    - not ansible_check_mode
    - __pve_qdevice_paused | length > 0
