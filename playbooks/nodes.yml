---
# The other playbooks import this one first. Without it, a run with a misspelt group or inventory would succeed without doing anything. It
# also warns about misspelt variables, and rejects a value that -e has truncated at a space or a typo in pve_ignore_checks.
# If __pve_playbook names the importing playbook, that playbook's cluster-wide settings must be the same on all nodes.
- name: Find the nodes in the inventory
  # localhost makes the play run even if the inventory has no hosts.
  hosts: all,localhost
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Check the inventory and its variable names
      sddc.pve.pve_site:
        step: check_inventory
        node_groups: "{{ __pve_groups or [__pve_group] }}"
      # The first host may be unrelated to the cluster, and may use a connection plugin that cannot be loaded here.
      delegate_to: localhost
      run_once: true
      vars:
        ansible_become: false
