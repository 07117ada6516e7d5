---
- name: Show the progress of the update
  ansible.builtin.debug:
    msg: "{{ __pve_updating }} is next, node {{ __pve_due_nodes.index(__pve_updating) + 1 }} of {{ __pve_due_nodes | length }}"
  run_once: true

- name: Update the node
  block:
    - name: Take the node out of service
      ansible.builtin.include_role:
        name: sddc.pve.maintenance
        tasks_from: leave
      vars: &serviced
        __pve_serviced: "{{ __pve_updating }}"
        __pve_maintenance_ignored: "{{ __pve_update_plan.ignore[__pve_name].packages }}"
        __pve_stays_on: true
      when: __pve_updating in __pve_update_plan.evacuated

    - name: Update the packages
      sddc.pve.pve_update:
        cluster_name: "{{ cluster_name }}"
        state: present
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_update_timeout }}"
      register: __pve_updated
      when: __pve_name == __pve_updating
      any_errors_fatal: true

    - name: Reboot the node if it needs a reboot and can boot
      when: __pve_update_reboots
      block:
        - name: Check that no EFI partition has an outdated copy of GRUB
          ansible.builtin.assert:
            that: __pve_updated.boot_problems | length == 0
            fail_msg: >-
              {{ __pve_updating }} was updated but not rebooted, because {{ __pve_updated.boot_problems | join(', and ') }}. Replace each old
              copy with the new one from /boot/efi/EFI or, if the firmware never starts it, reboot the node yourself. Then run
              sddc.pve.update again
            quiet: true
          when: __pve_name == __pve_updating
          any_errors_fatal: true

        - name: Check that a disk has the kernel that is to boot
          ansible.builtin.assert:
            that: __pve_updated.missing_kernel is none
            fail_msg: "{{ __pve_updating }} was updated but not rebooted, because {{ __pve_updated.missing_kernel }}. Then run sddc.pve.update again"
            quiet: true
          when: __pve_name == __pve_updating
          any_errors_fatal: true

        - name: Reboot the node
          ansible.builtin.include_tasks: reboot.yml
          vars:
            __pve_reboot_ignored: "{{ __pve_update_plan.ignore[__pve_name].reboot }}"

    - name: Return the node to service
      ansible.builtin.include_role:
        name: sddc.pve.maintenance
        tasks_from: return
      vars: *serviced
      when: __pve_updating in __pve_update_plan.evacuated or __pve_update_reboots

    - name: Validate the cluster before moving on to the next node
      ansible.builtin.include_tasks: validate.yml
      vars:
        __pve_waits_until_stable: true

    - name: Record that the node is finished
      ansible.builtin.set_fact:
        __pve_finished: "{{ __pve_updating }}"
        # The result of the update is overwritten when the task is skipped for the next node.
        __pve_reboot_due: "{{ __pve_updated.reboot | default(__pve_reboot_due | default([])) }}"
  always:
    - name: Describe the state of the cluster after a failure
      ansible.builtin.include_role:
        name: sddc.pve.update
        tasks_from: stopped
      vars:
        __pve_playbook: update
        __pve_order: "{{ __pve_due_nodes }}"
      when: __pve_finished | default('') != __pve_updating
