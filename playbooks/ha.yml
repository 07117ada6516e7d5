---
# Sets up HA, which restarts guests on another node when their node fails. pve_ha_resources in the inventory lists the guests, and
# pve_ha_rules defines where they run. Checks every node first, and changes nothing if HA would not work. Safe to run repeatedly.
#   ansible-playbook -i hosts.ini sddc.pve.ha [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: ha

- name: Set up high availability
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.ha
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_ha]
          state: "{{ __pve_ha_configured.data_loss | default('') }}"
      run_once: true
