---
- name: Reboot the node
  ansible.builtin.include_role:
    name: sddc.pve.update
    tasks_from: reboot
  vars:
    __pve_reboot_ignored: "{{ __pve_upgrade_ignored }}"
  when: not __pve_is_rebooted

- name: Validate the cluster before the guests are migrated back
  ansible.builtin.include_role: &validate
    name: sddc.pve.update
    tasks_from: validate
  vars: &settles
    __pve_waits_until_stable: true

- name: Return the node to service
  ansible.builtin.include_role:
    name: sddc.pve.maintenance
    tasks_from: return
  vars:
    __pve_serviced: "{{ __pve_updating }}"

- name: Validate the cluster before moving on to the next node
  ansible.builtin.include_role: *validate
  vars: *settles

- name: Finish the upgrade of the node
  sddc.pve.pve_upgrade:
    cluster_name: "{{ cluster_name }}"
    to: "{{ pve_upgrade_to }}"
    state: finished
    timeout: "{{ pve_update_settle_timeout }}"
  register: __pve_upgrade_finished
  when: __pve_name == __pve_updating
  any_errors_fatal: true

- name: Record the remaining manual steps for the node
  ansible.builtin.set_fact:
    __pve_upgrade_remaining_steps: "{{ __pve_upgrade_finished.left }}"
  when: __pve_name == __pve_updating

- name: Show the remaining manual steps for the node
  ansible.builtin.debug:
    msg: "{{ __pve_upgrade_remaining_steps | join('\n') if __pve_is_yaml else __pve_upgrade_remaining_steps }}"
  when:
    - __pve_name == __pve_updating
    - __pve_upgrade_remaining_steps | length > 0
