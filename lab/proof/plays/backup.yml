---
# Writes an archive to pve_archive, an absolute path on the controller, and opens it again. Requires pve_archive_password.
- name: Back up the cluster's configuration
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Create an archive
      sddc.pve.pve_backup:
        cluster_name: "{{ cluster_name }}"
        password: "{{ pve_archive_password }}"
      run_once: true
      register: archive

    - name: Store the archive on the controller
      ansible.builtin.copy:
        content: "{{ archive.content }}"
        dest: "{{ pve_archive }}"
        mode: "0600"
      delegate_to: localhost
      vars:
        ansible_become: false
      run_once: true
      when: not ansible_check_mode

    - name: Read an archive on the controller
      ansible.builtin.slurp:
        src: "{{ pve_archive }}"
      delegate_to: localhost
      vars:
        ansible_become: false
      run_once: true
      register: file

    - name: Check the archive
      sddc.pve.pve_backup_info:
        content: "{{ file.content }}"
        password: "{{ pve_archive_password }}"
      run_once: true
      register: contents

    - name: Show the archived guests
      ansible.builtin.debug:
        msg: "guests in the archive: {{ contents.guests | join(', ') }}"
      run_once: true
