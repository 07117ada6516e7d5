---
- name: Show the progress of the upgrade
  ansible.builtin.debug:
    msg: >-
      {{ __pve_updating }} is next, node {{ __pve_upgrade_plan.order.index(__pve_updating) + 1 }} of
      {{ __pve_upgrade_plan.order | length }}
  run_once: true

- name: Upgrade the node
  block:
    - name: Take the node out of service
      ansible.builtin.include_role:
        name: sddc.pve.maintenance
        tasks_from: leave
      vars:
        __pve_serviced: "{{ __pve_updating }}"
        __pve_maintenance_ignored: "{{ __pve_upgrade_ignored }}"

    # Migrating the guests can take an hour, during which another node may have failed.
    - name: Validate the cluster before the point of no return
      ansible.builtin.include_role:
        name: sddc.pve.update
        tasks_from: validate
      vars:
        __pve_waits_until_stable: true

    - name: Announce the point of no return
      ansible.builtin.debug:
        msg: >-
          {{ __pve_updating }} is out of service and is downloading Proxmox VE {{ pve_upgrade_to }}. Once dpkg has started, the only way to roll
          back is to reinstall the node. If this run is interrupted, do not reboot the node. Run the playbook again instead
      run_once: true

    - name: Install the new release
      sddc.pve.pve_upgrade:
        cluster_name: "{{ cluster_name }}"
        to: "{{ pve_upgrade_to }}"
        accept: "{{ __pve_upgrade_accepted }}"
        audit: "{{ pve_audit }}"
        timeout: "{{ pve_upgrade_timeout }}"
      when: __pve_name == __pve_updating
      any_errors_fatal: true

    - name: Reboot the node and return it to service
      ansible.builtin.include_tasks: finish.yml
      vars:
        __pve_is_rebooted: false

    - name: Record that the node is finished
      ansible.builtin.set_fact:
        __pve_finished: "{{ __pve_updating }}"
  always:
    - name: Describe the state of the cluster after a failure
      ansible.builtin.include_role:
        name: sddc.pve.update
        tasks_from: stopped
      vars:
        __pve_playbook: upgrade
        __pve_order: "{{ __pve_upgrade_plan.order }}"
      when: __pve_finished | default('') != __pve_updating
