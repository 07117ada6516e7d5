---
# Every playbook begins with this one. Without it, a group or inventory that is misspelt would end well with nothing done.
- name: Find the nodes in the inventory
  # localhost is there for an inventory that has no host at all.
  hosts: all,localhost
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Check the inventory and the names of its variables
      sddc.pve.pve_site:
        step: begin
        node_groups: "{{ __pve_groups or [__pve_group] }}"
      run_once: true
