---
- name: Install {{ __pve_stage }}
  sddc.pve.pve_debian:
  register: __pve_installed
  any_errors_fatal: true

- name: Reboot the host and wait until it is back up
  ansible.builtin.reboot:
    reboot_command: systemctl reboot
    # The host may reboot a second time to roll back.
    reboot_timeout: "{{ pve_install_boot_timeout | int + pve_debian_undo_after | int }}"
    boot_time_command: systemctl show --property=UserspaceTimestamp
  vars:
    # The reboot may drop the connection that requested it, and a retry would reboot the host a second time.
    ansible_ssh_retries: 0
  when: __pve_installed.reboot
  any_errors_fatal: true
