---
# Creates API tokens for Ansible, OpenTofu or Packer with only the privileges that pve_access_logins specifies. Writes each secret and the
# cluster's CA certificate to files on the controller, and shows the settings to paste into each tool. Safe to run repeatedly.
#   ansible-playbook -i hosts.ini sddc.pve.access [--check --diff]
#   ansible-playbook -i hosts.ini sddc.pve.access -e pve_access_rotate=ansible
#   ansible-playbook -i hosts.ini sddc.pve.access -e pve_access_revoke=ansible
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: access

- name: Create API tokens for tools
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.access
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_access]
          results_from: [__pve_access_*]
          results_are: files on the controller
          state: "{{ 'the secrets are in ' ~ __pve_access_path if __pve_access.names | default([]) and not ansible_check_mode else '' }}"
      run_once: true
