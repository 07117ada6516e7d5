---
- name: Check the hosts that do not have Proxmox VE
  sddc.pve.pve_debian:
  module_defaults: &arguments
    sddc.pve.pve_debian: "{{ __pve_debian_arguments }}"
  check_mode: true
  changed_when: ansible_check_mode and __pve_debian is changed
  register: __pve_debian
  when: pve_install_mac is not defined and pve_install_serial is not defined
  ignore_unreachable: "{{ __pve_may_be_offline }}"
  any_errors_fatal: true

- name: Show the hosts on which Proxmox VE will be installed
  ansible.builtin.debug:
    msg: >-
      {{ inventory_hostname }} runs Debian. Proxmox VE will be installed on it, with at most two reboots{{
      '. These services and data are left unchanged: ' ~ __pve_in_use | join(', ') if __pve_in_use else '' }}
  vars:
    __pve_in_use: "{{ __pve_debian.services | default([]) + __pve_debian.data | default([]) }}"
  when: __pve_lacks_pve

- name: Check that Ansible is not running on a host that must reboot
  ansible.builtin.assert:
    that: not __pve_debian.is_controller
    fail_msg: "nothing was changed: Ansible is running on {{ inventory_hostname }}, which must reboot. Run the playbook from another host"
    quiet: true
  when: __pve_lacks_pve
  any_errors_fatal: true

- name: Install Proxmox VE
  module_defaults: *arguments
  when: __pve_lacks_pve and not ansible_check_mode
  block:
    - name: Install the kernel and the packages, then remove the Debian kernels
      ansible.builtin.include_tasks: stage.yml
      loop: [the Proxmox kernel, Proxmox VE, the remaining changes]
      loop_control:
        loop_var: __pve_stage

- name: Configure the network on nodes that are not in a cluster
  ansible.builtin.include_role:
    name: sddc.pve.network
  vars:
    __pve_first_bridge: "{{ __pve_bridge if __pve_debian.is_from_debian else '' }}"
  when:
    - not __pve_debian.is_member | default(true)
    - __pve_debian.is_installed or not ansible_check_mode
    - __pve_debian.is_from_debian or pve_networks | length > 0
