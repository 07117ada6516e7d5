---
# Writes hosts.ini to the current directory: either an example to start from or the inventory of a running cluster. An existing file is
# never overwritten.
#   ansible-playbook sddc.pve.inventory [-e pve_from=[USER@]ADDRESS[:PORT]]
- name: Write an inventory
  hosts: localhost
  strategy: ansible.builtin.linear
  gather_facts: false
  vars:
    # The become keyword would not be enough, because inventory variables take precedence over it.
    ansible_become: false
    __pve_file: "{{ [lookup('ansible.builtin.env', 'PWD', default='.' | realpath), 'hosts.ini'] | ansible.builtin.path_join }}"
    __pve_login: "{{ (['root'] + (pve_from | string).rsplit('@', 1))[-2:] }}"
    # An IPv6 address contains several colons itself, so a port can follow it only after a bracket.
    __pve_has_port: "{{ ']:' in __pve_login[1] or __pve_login[1].count(':') == 1 }}"
    __pve_endpoint: "{{ __pve_login[1].rsplit(':', 1) if __pve_has_port else [__pve_login[1]] }}"
  tasks:
    - name: Check for misspelt variables
      sddc.pve.pve_site:
        step: check_inventory

    - name: Check the member's address
      ansible.builtin.assert:
        that:
          - __pve_endpoint[0] | length > 0
          - not __pve_has_port or __pve_endpoint[1].isdigit() and 1 <= __pve_endpoint[1] | int <= 65535
        fail_msg: >-
          pve_from is {{ pve_from }}: write it as [USER@]ADDRESS[:PORT], with a port from 1 to 65535 and with brackets around an IPv6
          address
        quiet: true
      when: pve_from is defined

    - name: Add the member to the in-memory inventory
      ansible.builtin.add_host:
        name: member
        ansible_host: "{{ __pve_endpoint[0].strip('[]') }}"
        ansible_port: "{{ __pve_endpoint[1] | int if __pve_has_port else omit }}"
        ansible_user: "{{ __pve_login[0] }}"
      changed_when: false
      when: pve_from is defined

    - name: Read the cluster's inventory from the member
      sddc.pve.pve_cluster_inventory_info:
        user: "{{ __pve_login[0] }}"
        port: "{{ hostvars.member.ansible_port | default(omit) }}"
      delegate_to: member
      vars:
        ansible_become: "{{ __pve_login[0] != 'root' }}"
      register: __pve_cluster
      when: pve_from is defined

    - name: Write hosts.ini
      ansible.builtin.copy:
        src: "{{ omit if pve_from is defined else playbook_dir ~ '/../inventory.example' }}"
        content: "{{ __pve_cluster.inventory if pve_from is defined else omit }}"
        dest: "{{ __pve_file }}"
        mode: "0644"
        force: false
      connection: local
      register: __pve_written

    - name: Show the next step
      ansible.builtin.debug:
        msg: >-
          {{ __pve_file }} {{ ('would be written' if ansible_check_mode else 'was written') if __pve_written is changed
          else 'already exists and was not changed' }}:
          {{ 'add your nodes to it' if pve_from is not defined else 'review it' if __pve_written is changed
          else 'rename it and rerun this playbook' }}, then run ansible-playbook -i hosts.ini sddc.pve.site --check --diff
