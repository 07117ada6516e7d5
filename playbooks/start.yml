---
# Waits for the nodes, then starts the guests that were kept stopped after a shutdown or a restore.
#   ansible-playbook -i hosts.ini sddc.pve.start [-e pve_start_skip=101] [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: start

- name: Start the guests of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.start
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_start]
      run_once: true
