---
# Upgrades the cluster from Proxmox VE 8 to 9: checks all nodes, upgrades Ceph, then one node after the other. Changes nothing until
# every finding is settled or accepted. Stops at the first doubt; run again, it goes on.
#   ansible-playbook -i hosts.ini sddc.pve.upgrade --check      # shows all that prevents it, or the plan
#   ansible-playbook -i hosts.ini sddc.pve.upgrade
#   ansible-playbook -i hosts.ini sddc.pve.upgrade -e pve_upgrade_ceph=tentacle    # only Ceph, to that release
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Upgrade a Proxmox VE cluster to the next major release
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.upgrade
