---
# Installs Proxmox VE. For bare-metal hosts, a service on a host in the provisioner group supplies the installer's answers. This erases the
# disks of the nodes listed in pve_reinstall, and only those. Without pve_reinstall, the play only starts the service and explains how to
# prepare the installation medium.
# Hosts that run Debian get the Proxmox VE packages and keep their data. Finally, networks are configured on nodes that are not in a
# cluster.
#   ansible-playbook -i hosts.ini sddc.pve.provision [-e pve_reinstall=node1,node2] [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Install the nodes
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Install Proxmox VE on bare-metal hosts
      ansible.builtin.import_role:
        name: sddc.pve.provision
      when: __pve_installer_wanted

    - name: Install Proxmox VE on Debian hosts
      ansible.builtin.include_role:
        name: sddc.pve.debian
      vars:
        # A bare-metal host does not respond yet, and site.yml reports missing nodes itself.
        __pve_may_be_offline: "{{ __pve_installer_wanted or __pve_is_deploying | default(false) }}"
      when: pve_provision_state | default('present') == 'present'
