---
# Removes the device temporarily before nodes join or leave. resume.yml restores it afterwards. Requires __pve_info on each host.
- name: Stop the daemons and remove the device from corosync.conf
  sddc.pve.pve_qdevice:
    cluster_name: "{{ cluster_name }}"
    state: paused
    audit: "{{ pve_audit }}"
    timeout: "{{ pve_qdevice_timeout }}"
  when:
    - not ansible_check_mode
    - __pve_info.info.state | default('') == 'member'
  any_errors_fatal: true
