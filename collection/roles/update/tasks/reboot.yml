---
# Packages take minutes, in which another node may have failed, or a guest may have been started here.
- name: Validate the cluster once more
  ansible.builtin.include_tasks: validate.yml
  vars:
    __pve_settles: true

- name: Shut down the guests that can't move, and move any that came meanwhile
  ansible.builtin.include_role:
    name: sddc.pve.maintenance
    tasks_from: leave
  vars:
    __pve_serviced: "{{ __pve_updating }}"
    __pve_maintenance_ignored: "{{ __pve_reboot_ignored }}"
    __pve_stays_on: false

- name: Reboot, and wait until the node has started again
  ansible.builtin.reboot:
    # shutdown may be a program that asks back, as of molly-guard.
    reboot_command: systemctl reboot
    reboot_timeout: "{{ pve_update_boot_timeout }}"
    # When this start of the system began.
    boot_time_command: systemctl show --property=UserspaceTimestamp
  vars:
    # The reboot may cut its own connection, and a retry would reboot the machine again.
    ansible_ssh_retries: 0
  register: __pve_rebooted
  when: __pve_name == __pve_updating
  # Told below.
  ignore_errors: true
  ignore_unreachable: true

- name: Stop if the node did not come back
  ansible.builtin.assert:
    # It also says "rebooted" of a node that went down and stays there.
    that:
      - hostvars[__pve_host_of[__pve_updating]].__pve_rebooted is success
      - hostvars[__pve_host_of[__pve_updating]].__pve_rebooted is reachable
    fail_msg: >-
      {{ __pve_updating }} {{ 'did not come back from its reboot within %s seconds' | format(pve_update_boot_timeout)
      if __pve_reboot.rebooted | default(true) else 'does not reboot (%s)' | format(__pve_reboot.msg | default('no reason given')) }}. Its
      guests run on the other nodes. Check its console; when it is up, run this again to continue
    quiet: true
  vars:
    __pve_reboot: "{{ hostvars[__pve_host_of[__pve_updating]].__pve_rebooted }}"
  run_once: true
  any_errors_fatal: true

- name: Wait until the node is a member again
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_members }}"
    timeout: "{{ pve_update_boot_timeout }}"
  when: __pve_name == __pve_updating
  any_errors_fatal: true
