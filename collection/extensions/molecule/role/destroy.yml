---
- name: Destroy
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Remove the nodes
      sddc.pve.pve_lab:
        state: absent
        inventory: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/inventory/lab.ini"
