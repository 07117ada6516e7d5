---
# Rebuilds a cluster from an archive on freshly installed nodes, or restores individual items. Requires pve_archive_password.
#   ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE [-e pve_restore_only=101] [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: restore

- name: Restore a Proxmox VE cluster from an archive
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.restore

- name: Verify the cluster
  ansible.builtin.import_playbook: site.yml
  vars:
    __pve_is_reinstating: true
    __pve_validation_headline: the cluster was restored, but the following problems remain
  when: __pve_restored.members is defined and not ansible_check_mode

- name: Finish the restore
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          imports: [site]
          modules: [sddc.pve.pve_restore]
          next: >-
            {{ 'No guests or scheduled jobs are running. Once the guest disks are restored, run sddc.pve.start to start them.'
            if __pve_restored.members is defined else '' }}
      run_once: true
