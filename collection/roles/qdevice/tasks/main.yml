---
- name: Gather node facts
  sddc.pve.pve_cluster_info:
  register: __pve_info
  # The loss of a node may be the reason for removing the device.
  ignore_unreachable: "{{ pve_qdevice_state == 'absent' }}"

- name: Determine the name of the cluster
  ansible.builtin.import_role:
    name: sddc.pve.inventory
    tasks_from: name

- name: Predict which failures the cluster survives afterwards
  ansible.builtin.include_role:
    name: sddc.pve.inventory
    tasks_from: predict
  vars:
    __pve_change:
      has_quorum_device: "{{ pve_qdevice_state == 'present' }}"
  when: (__pve_qdevice_states.values() is any) if pve_qdevice_state == 'absent' else ansible_check_mode

- name: Set up the quorum device
  ansible.builtin.include_tasks: present.yml
  when: pve_qdevice_state == 'present'

- name: Remove the quorum device
  ansible.builtin.include_tasks: absent.yml
  when: pve_qdevice_state == 'absent'
