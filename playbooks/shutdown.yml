---
# Shuts down all guests and powers off all nodes. The same guests are started again when the nodes next boot.
#   ansible-playbook -i hosts.ini sddc.pve.shutdown [-e pve_shutdown_timeout=300] [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: shutdown

- name: Shut down a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.shutdown
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_shutdown]
          next: "{{ 'After you have powered the nodes on again, run sddc.pve.start.' if __pve_shutdown.changed | default(false) else '' }}"
      run_once: true
