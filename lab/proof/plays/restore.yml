---
# Restores the configuration of the guest vmid from pve_archive. Requires pve_archive_password.
- name: Restore a guest's configuration
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Read an archive on the controller
      ansible.builtin.slurp:
        src: "{{ pve_archive }}"
      delegate_to: localhost
      vars:
        ansible_become: false
      run_once: true
      register: file

    - name: Restore the configuration of a guest
      sddc.pve.pve_restore:
        cluster_name: "{{ cluster_name }}"
        content: "{{ file.content }}"
        password: "{{ pve_archive_password }}"
        only: ["{{ vmid }}"]
      run_once: true
