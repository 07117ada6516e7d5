---
# Checks in advance that the hosts in __pve_qdevice_staying can get a device once the nodes in __pve_qdevice_leaving have left.
- name: Check the QNetd host
  ansible.builtin.import_tasks: host.yml

- name: Check whether the remaining nodes can have a quorum device
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: present
    host: "{{ __pve_qnetd_address }}"
    leaving: "{{ __pve_qdevice_leaving }}"
    will_install: "{{ pve_qdevice_install }}"
  check_mode: true
  diff: "{{ ansible_check_mode }}"
  register: __pve_qdevice_foreseen
  changed_when: ansible_check_mode and __pve_qdevice_foreseen.changed | default(false)
  when: inventory_hostname in __pve_qdevice_staying
  any_errors_fatal: true
