---
# Makes freshly installed nodes the cluster of an archive, or brings single things of it back. It needs pve_archive_password.
#   ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE [-e pve_restore_only=101] [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Restore a Proxmox VE cluster from an archive
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.restore

- name: Prove that the cluster is healthy
  ansible.builtin.import_playbook: site.yml
  when: __pve_restored.members is defined and not ansible_check_mode

- name: Say what comes next
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Show the next step
      ansible.builtin.debug:
        msg: No guest or scheduled job runs. When the disks are back, sddc.pve.start starts them
      run_once: true
      when: __pve_restored.members is defined and not ansible_check_mode
