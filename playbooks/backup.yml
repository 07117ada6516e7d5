---
# Writes an encrypted archive of the cluster configuration to the current directory. Requires pve_archive_password.
#   ansible-playbook -i hosts.ini sddc.pve.backup [-e pve_archive_dir=/srv/archives]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: backup

- name: Back up the configuration of a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.backup
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          changes: ["{{ __pve_backup.msg if ansible_check_mode else 'wrote ' ~ __pve_backup_file }}"]
          state: "{{ '' if ansible_check_mode else 'the archive contains ' ~ __pve_archive_opened.msg }}"
          next: >-
            Keep a copy of the archive and its password outside the cluster. Guest disks need a backup job of their own: to create one,
            set pve_backup_storage and run sddc.pve.datacenter.
      run_once: true
