---
# Creates or removes a restricted user whose only privilege is to admit nodes over SSH.
#   ansible-playbook -i hosts.ini sddc.pve.cluster_admin [--check --diff]
#   ansible-playbook -i hosts.ini sddc.pve.cluster_admin -e pve_admin_state=absent
# To join nodes as that user:
#   ansible-playbook -i hosts.ini sddc.pve.site -e pve_join_method=ssh -e pve_join_ssh_user=clusteradmin
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: cluster_admin

- name: Create or remove the user that admits nodes
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.cluster_admin
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          results_from: [__pve_admin_*, __pve_packages_*]
          state: >-
            {{ '' if ansible_check_mode else
            'the user ' ~ pve_admin_user ~ (' exists on every node' if pve_admin_state == 'present' else ' exists on no node') }}
          next: >-
            {{ 'To join nodes as this user, run sddc.pve.site -e pve_join_method=ssh -e pve_join_ssh_user=' ~ pve_admin_user
            if pve_admin_state == 'present' else '' }}
      run_once: true
