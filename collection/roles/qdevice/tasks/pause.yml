---
# Before nodes join or leave, with __pve_info of each host. resume.yml comes afterwards.
- name: Stop the daemons, and take the device out of corosync.conf
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: paused
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  when:
    - not ansible_check_mode
    - __pve_info.info.state | default('') == 'member'
  any_errors_fatal: true
