---
# Sets up Ceph on the cluster nodes, from empty disks to a healthy pool and its storage. Running it again only adds what is missing. --check
# shows the plan and the usable disks of each node, which you can list in pve_ceph_osds in the inventory.
#   ansible-playbook -i hosts.ini sddc.pve.ceph [--check]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: ceph

- name: Set up Ceph
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.ceph
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_ceph_plan_info, sddc.pve.pve_ceph, sddc.pve.pve_ceph_leave, sddc.pve.pve_ceph_keys]
          next_after_check: >-
            {{ 'List the disks in pve_ceph_osds, then run sddc.pve.ceph.' if __pve_ceph_plan.is_without_disks | default(false) else '' }}
      run_once: true
