---
# Updating the packages takes minutes, during which another node may have failed or a guest may have been started on this node.
- name: Validate the cluster before the reboot
  ansible.builtin.include_tasks: validate.yml
  vars:
    __pve_waits_until_stable: true

- name: Migrate the remaining guests, and shut down those that cannot be migrated
  ansible.builtin.include_role:
    name: sddc.pve.maintenance
    tasks_from: leave
  vars:
    __pve_serviced: "{{ __pve_updating }}"
    __pve_maintenance_ignored: "{{ __pve_reboot_ignored }}"
    __pve_stays_on: false

- name: Reboot the node and wait until it is back up
  ansible.builtin.reboot:
    # The shutdown command may prompt for confirmation, for example if molly-guard is installed.
    reboot_command: systemctl reboot
    reboot_timeout: "{{ pve_update_boot_timeout }}"
    # This prints the time at which the system was last started.
    boot_time_command: systemctl show --property=UserspaceTimestamp
  vars:
    # The reboot may drop the connection that requested it, and a retry would reboot the host a second time.
    ansible_ssh_retries: 0
  register: __pve_rebooted
  when: __pve_name == __pve_updating
  # The next task reports any failure.
  ignore_errors: true
  ignore_unreachable: true

- name: Stop if the node did not come back up
  ansible.builtin.assert:
    # The reboot module also reports "rebooted" for a node that went down and never came back up.
    that:
      - hostvars[__pve_host_of[__pve_updating]].__pve_rebooted is success
      - hostvars[__pve_host_of[__pve_updating]].__pve_rebooted is reachable
    fail_msg: >-
      {{ __pve_updating }} {{ 'did not come back up within %s seconds of its reboot' | format(pve_update_boot_timeout) if
      __pve_reboot.rebooted | default(true) else 'failed to reboot (%s)' | format(__pve_reboot.msg | default('no reason given')) }}. Its
      guests are running on the other nodes. Check its console. Once the node is up, run the playbook again to continue
    quiet: true
  vars:
    __pve_reboot: "{{ hostvars[__pve_host_of[__pve_updating]].__pve_rebooted }}"
  run_once: true
  any_errors_fatal: true

- name: Wait until the node is back in the cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: "{{ cluster_name }}"
    ignore: "{{ query('sddc.pve.ignored', 'validation') }}"
    skip: [ceph, ha]
    nodes: "{{ __pve_members }}"
    timeout: "{{ pve_update_boot_timeout }}"
  when: __pve_name == __pve_updating
  any_errors_fatal: true
