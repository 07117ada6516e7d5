---
# Writes an inventory to begin with, hosts.ini in the present directory; one that is there stays as it is.
#   ansible-playbook sddc.pve.inventory
- name: Write an inventory to begin with
  hosts: localhost
  strategy: ansible.builtin.linear
  connection: local
  gather_facts: false
  become: false
  vars:
    __pve_file: "{{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), 'hosts.ini'] | ansible.builtin.path_join }}"
  tasks:
    - name: Write hosts.ini
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/../inventory.example"
        dest: "{{ __pve_file }}"
        mode: "0644"
        force: false
      register: __pve_written

    - name: Show the next step
      ansible.builtin.debug:
        msg: >-
          {{ __pve_file }} {{ 'is written' if __pve_written is changed else 'was there already, and is unchanged' }}:
          write your nodes into it, then run ansible-playbook -i hosts.ini sddc.pve.site --check --diff
