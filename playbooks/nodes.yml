---
# Every playbook begins with this one. Without it, a group or inventory that is misspelt would end well with nothing done.
# It also warns of misspelt variables, and refuses a value that -e has truncated at a space.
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
      # The first host may be anybody's, with a connection that can't even be loaded here.
      delegate_to: localhost
      run_once: true
