---
# Every playbook begins with this one. Without it, a group or inventory that is misspelt would end well with nothing done.
- name: Find the nodes in the inventory
  # localhost is there for an inventory that has no host at all.
  hosts: all,localhost
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Stop if the inventory has no nodes
      ansible.builtin.fail:
        msg: >-
          {{ 'the inventory names several groups of nodes (' ~ __pve_groups | join(', ') ~ '): choose one with -e pve_group=NAME'
          if __pve_groups | length > 1 else
          'no node to work on: the inventory, or what --limit leaves of it, has no host in the group ' ~ __pve_group ~
          ' (it has the groups ' ~ (groups.keys() | difference(['all', 'ungrouped']) | join(', ') | default('none', true)) ~
          '): name the group of your nodes with -e pve_group=NAME, or as the variable pve_group in the inventory' }}
      when: __pve_groups | length > 1 or groups[__pve_group] | default([]) | intersect(ansible_play_hosts_all) | length == 0
      run_once: true
