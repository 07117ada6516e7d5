---
# After nodes have joined or left, or failed to. Only an even number of nodes gets the device back.
- name: Ask the nodes who is a member now
  sddc.pve.pve_cluster_info:
  register: __pve_info
  ignore_unreachable: true

- name: Set the quorum device up again, or give it up
  ansible.builtin.include_tasks: "{{ 'present' if __pve_qdevice_helps else 'absent' }}.yml"
  when:
    - not ansible_check_mode
    - __pve_qdevice_paused | length > 0
