---
# Configures the bonds, VLANs, bridges, addresses and routes in pve_networks, one node at a time. A node rolls back any change that makes it
# unreachable.
#   ansible-playbook -i hosts.ini sddc.pve.network [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: network

- name: Configure the node networks
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.network
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_network]
      run_once: true
