---
# Writes a Molecule scenario that tests the role in the current directory in the lab. An existing scenario is never overwritten.
#   ansible-playbook sddc.pve.scenario [-e pve_scenario=NAME]
- name: Write a Molecule scenario
  hosts: localhost
  strategy: ansible.builtin.linear
  connection: local
  gather_facts: false
  vars:
    # The become keyword would not be enough, because inventory variables take precedence over it.
    ansible_become: false
    __pve_name: "{{ pve_scenario | default('default') }}"
    __pve_scenario_directory: "{{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), 'molecule', __pve_name] | ansible.builtin.path_join }}"
  tasks:
    - name: Check for misspelt variables
      sddc.pve.pve_site:
        step: check_inventory

    - name: Write the scenario files
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/../extensions/molecule/role/"
        dest: "{{ __pve_scenario_directory }}/"
        mode: "0644"
        force: false
      when: (__pve_scenario_directory ~ '/molecule.yml') is not exists
      register: __pve_written

    - name: Show the next step
      ansible.builtin.debug:
        msg: >-
          {{ __pve_scenario_directory }} {{ 'would be written' if __pve_written is changed and ansible_check_mode
          else 'was written: run molecule test -s ' ~ __pve_name if __pve_written is changed
          else 'already contains a scenario and was not changed: choose another name with -e pve_scenario=NAME' }}
