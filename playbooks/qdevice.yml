---
# Adds or removes a quorum device: a host outside the cluster (group qnetd) that provides an extra vote to a cluster with an even number of
# nodes.
#   ansible-playbook -i hosts.ini sddc.pve.qdevice [--check --diff]
#   ansible-playbook -i hosts.ini sddc.pve.qdevice -e pve_qdevice_state=absent
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: qdevice

- name: Set up or remove the quorum device of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.qdevice
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_qdevice]
      run_once: true
