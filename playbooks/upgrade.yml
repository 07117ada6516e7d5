---
# Upgrades the cluster from Proxmox VE 8 to 9. Checks all nodes, upgrades Ceph, then upgrades one node at a time. Changes nothing until
# every finding is resolved or accepted. Stops at the first problem. Running it again resumes from there.
#   ansible-playbook -i hosts.ini sddc.pve.upgrade --check      # shows all blockers, or the plan
#   ansible-playbook -i hosts.ini sddc.pve.upgrade
#   ansible-playbook -i hosts.ini sddc.pve.upgrade -e pve_upgrade_ceph=tentacle    # upgrades only Ceph, to this release
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: upgrade

- name: Upgrade a Proxmox VE cluster to the next major release
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.upgrade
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
            - "{{ 'interrupted upgrade finished on ' ~ __pve_continued | join(', ') if __pve_continued else '' }}"
            - "{{ 'Ceph upgraded to release ' ~ (__pve_upgrade_plan.ceph | last).to if __pve_upgrade_plan.ceph else '' }}"
            - "{{ 'nodes upgraded in this order: ' ~ __pve_upgrade_plan.order | join(', ') if __pve_upgrade_plan.order else '' }}"
          next: >-
            {{ ['Run sddc.pve.upgrade for the remaining nodes.' if __pve_upgrade_plan.order and not __pve_upgrade_plan.is_last else '',
            'Still in maintenance, as before: ' ~ __pve_kept | join(', ') ~ '.' if __pve_kept else ''] | select | join(' ') }}
      vars:
        __pve_continued: >-
          {{ __pve_inventory.host_of | sddc.pve.collect(hostvars, '__pve_upgrade_remaining_steps') | reject('in', __pve_upgrade_plan.order) | list }}
        __pve_kept: >-
          {{ __pve_inventory.host_of | sddc.pve.collect(hostvars, '__pve_readiness.stays_in_maintenance') | dict2items | selectattr('value')
          | map(attribute='key') }}
      run_once: true
