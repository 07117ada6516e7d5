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
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          changes: ["{{ 'nodes updated in this order: ' ~ __pve_update_plan.order | join(', ') if __pve_update_plan.order else '' }}"]
          next: >-
            {{ 'To reboot ' ~ __pve_to_reboot | join(', ') ~ ', run sddc.pve.update without pve_update_reboot=never.' if __pve_to_reboot else '' }}
      vars:
        __pve_not_rebooted: >-
          {{ __pve_inventory.host_of | sddc.pve.collect(hostvars, '__pve_updates', only=['reboot', 'reboot_after']) | dict2items
          | rejectattr('key', 'in', __pve_update_plan.may_reboot) }}
        __pve_to_reboot: >-
          {{ (__pve_not_rebooted | selectattr('value.reboot') + __pve_not_rebooted | selectattr('value.reboot_after')) | map(attribute='key') | unique }}
      run_once: true
