---
# Starts Proxmox VE nodes in containers on this host and writes their inventory, or removes them. Connects to no other host.
#   ansible-playbook sddc.pve.lab [-e pve_lab_state=absent]
- name: Start or remove the lab
  hosts: localhost
  strategy: ansible.builtin.linear
  connection: local
  gather_facts: false
  vars:
    # The become keyword would not be enough, because inventory variables take precedence over it.
    ansible_become: false
    __pve_working_directory: "{{ lookup('ansible.builtin.env', 'PWD', default='.' | realpath) }}"
  tasks:
    - name: Check for misspelt variables
      sddc.pve.pve_site:
        step: check_inventory

    - name: Start or remove the nodes (takes a few minutes if the image must be built)
      sddc.pve.pve_lab:
        state: "{{ pve_lab_state | default(omit) }}"
        nodes: "{{ pve_lab_nodes | default(omit) }}"
        cluster: "{{ pve_lab_cluster | default(omit) }}"
        disks: "{{ pve_lab_disks | default(omit) }}"
        packages: "{{ pve_lab_packages | default(omit) }}"
        delays: "{{ pve_lab_delays | default(omit) }}"
        inventory: "{{ [__pve_working_directory, pve_lab_inventory | default('lab.ini') | expanduser] | ansible.builtin.path_join }}"
        cache: "{{ [__pve_working_directory, pve_lab_cache | expanduser] | ansible.builtin.path_join if pve_lab_cache is defined else omit }}"
        debian_image: "{{ pve_lab_debian_image | default(omit) }}"
        force: "{{ pve_lab_force | default(omit) }}"
        number: "{{ pve_lab_number | default(omit) }}"
        engine: "{{ pve_lab_engine | default(omit) }}"
        directory: "{{ [__pve_working_directory, pve_lab_directory | expanduser] | ansible.builtin.path_join if pve_lab_directory is defined else omit }}"
      register: __pve_lab

    - name: Show the result
      ansible.builtin.debug:
        msg: "{{ __pve_lab.msg }}"
