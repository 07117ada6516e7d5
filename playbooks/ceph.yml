---
# Sets up Ceph on the cluster nodes, from empty disks to a healthy pool and its storage. Running it again only adds what is missing. --check
# shows the plan and the usable disks of each node, which you can list in pve_ceph_osds in the inventory.
#   ansible-playbook -i hosts.ini sddc.pve.ceph [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Set up Ceph
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.ceph
