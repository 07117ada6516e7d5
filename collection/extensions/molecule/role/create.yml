---
- name: Create
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    # More options: ansible-doc sddc.pve.pve_lab
    - name: Start the nodes (takes a few minutes if the image must be built)
      sddc.pve.pve_lab:
        nodes: 3
        cluster: true
        disks: 0
        packages: []
        inventory: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/inventory/lab.ini"
