---
# Installs Proxmox VE. For bare-metal hosts, a service on a host in the provisioner group supplies the installer's answers. This erases the
# disks of the nodes listed in pve_reinstall, and only those. Without pve_reinstall, the play only starts the service and explains how to
# prepare the installation medium.
# Hosts that run Debian get the Proxmox VE packages and keep their data. Finally, networks are configured on nodes that are not in a
# cluster.
#   ansible-playbook -i hosts.ini sddc.pve.provision [-e pve_reinstall=node1,node2] [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: provision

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

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_network]
          results_from: [__pve_provision_*, __pve_started, __pve_script_recorded]
          changes:
            - "{{ 'the answer service' if __pve_provision.changed | default(false) else '' }}"
            - "{{ 'installation of Proxmox VE on ' ~ __pve_new_nodes | join(', ') if __pve_new_nodes else '' }}"
          next: "{{ 'To form the cluster, run sddc.pve.site.' if __pve_new_nodes and not __pve_is_deploying | default(false) else '' }}"
      vars:
        __pve_new_nodes: >-
          {{ __pve_provision.armed | default([]) + __pve_provision.running | default([])
          + ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_debian.is_installed') | dict2items | rejectattr('value') | map(attribute='key') }}
      run_once: true
