---
# Updates the packages on all nodes, one node at a time. Each node is taken out of service, updated, rebooted if necessary and returned to
# service, and the whole cluster is validated before the next node starts. Stops at the first problem. Running it again resumes from there.
#   ansible-playbook -i hosts.ini sddc.pve.update --check      # shows what would be updated and rebooted
#   ansible-playbook -i hosts.ini sddc.pve.update
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: update

- name: Update the nodes of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.update
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          changes:
            - "{{ 'nodes updated in this order: ' ~ __pve_update_plan.order | join(', ') if __pve_update_plan.order else '' }}"
            - >-
              {{ 'their running guests would be migrated away and back, which restarts containers'
              if ansible_check_mode and __pve_update_plan.evacuated else '' }}
            - >-
              {{ 'a node would be rebooted if its update requires it'
              if ansible_check_mode and __pve_update_plan.order and __pve_update_plan.may_reboot else '' }}
          next_after_check: >-
            Run the same command without --check.{{ ' No reboot is expected on ' ~ __pve_update_plan.could_keep_guests | join(', ')
            ~ ': to migrate guests only for a reboot, add -e pve_update_evacuate=reboot.' if __pve_update_plan.could_keep_guests else '' }}
          next: >-
            {{ ['Reboot ' ~ __pve_controller | join ~ ' yourself, or run sddc.pve.update from another host.' if __pve_controller else '',
            'To reboot ' ~ __pve_others | join(', ') ~ ', run sddc.pve.update without pve_update_reboot=never.' if __pve_others else '',
            'Still in maintenance, as before: ' ~ __pve_kept | join(', ') ~ '.' if __pve_kept else ''] | select | join(' ') }}
      vars:
        __pve_found_updates: >-
          {{ __pve_inventory.host_of | sddc.pve.collect(hostvars, '__pve_updates',
          only=['reboot', 'reboot_after', 'is_controller', 'stays_in_maintenance']) | dict2items }}
        __pve_to_reboot: >-
          {{ (__pve_found_updates | selectattr('value.reboot') + __pve_found_updates | selectattr('value.reboot_after'))
          | map(attribute='key') | union(__pve_unexpected) | reject('in', __pve_update_plan.may_reboot) | sort }}
        __pve_unexpected: >-
          {{ __pve_inventory.host_of | sddc.pve.collect(hostvars, '__pve_reboot_due') | dict2items | selectattr('value') | map(attribute='key') }}
        __pve_controller: "{{ __pve_found_updates | selectattr('value.is_controller') | map(attribute='key') | select('in', __pve_to_reboot) }}"
        __pve_others: "{{ __pve_to_reboot | reject('in', __pve_controller) }}"
        __pve_kept: "{{ __pve_found_updates | selectattr('value.stays_in_maintenance') | map(attribute='key') }}"
      run_once: true
