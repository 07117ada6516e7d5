---
# Writes a Molecule scenario that tests the role in the present directory on the lab. One that is there stays as it is.
#   ansible-playbook sddc.pve.scenario [-e pve_scenario=NAME]
- name: Write a Molecule scenario
  hosts: localhost
  strategy: ansible.builtin.linear
  connection: local
  gather_facts: false
  become: false
  vars:
    __pve_name: "{{ pve_scenario | default('default') }}"
    __pve_folder: "{{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), 'molecule', __pve_name] | ansible.builtin.path_join }}"
  tasks:
    - name: Check the names of the variables
      sddc.pve.pve_site:
        step: begin

    - name: Write the files
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/../extensions/molecule/role/"
        dest: "{{ __pve_folder }}/"
        mode: "0644"
        force: false
      when: (__pve_folder ~ '/molecule.yml') is not exists
      register: __pve_written

    - name: Show the next step
      ansible.builtin.debug:
        msg: >-
          {{ __pve_folder }} {{ 'is written: run molecule test -s ' ~ __pve_name if __pve_written is changed
          else 'has a scenario already, which is unchanged: name a new one with -e pve_scenario=NAME' }}
