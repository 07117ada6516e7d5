---
# Gives the members that have pve_new_name that name, while their guests keep running.
#   ansible-playbook -i hosts.ini sddc.pve.rename [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: rename

- name: Rename members of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.rename
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          changes: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_renaming.change')).values() | list }}"
          next: Change the inventory as shown above, and look at the lines that were listed as yours to check.
      run_once: true
