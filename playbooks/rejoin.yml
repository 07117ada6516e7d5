---
# Removes nodes from their cluster and joins them again with the same names and addresses, for example after a failed join that cannot be
# repaired in any other way. The nodes must not have any guests.
#   ansible-playbook -i hosts.ini sddc.pve.rejoin -e pve_rejoin=node4 [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: rejoin

- name: Remove the nodes from their Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  vars:
    # Accepts a list or a comma-separated string.
    pve_leave_nodes: "{{ pve_rejoin | default([]) | split(',') if pve_rejoin | default([]) is string else pve_rejoin | default([]) }}"
    pve_leave_reachable: true
    __pve_leave_returns: true
  roles:
    - role: sddc.pve.leave

# A preview does not remove the nodes, so site.yml would refuse the broken state that the removal repairs.
- name: Join the nodes again
  ansible.builtin.import_playbook: site.yml
  when: not ansible_check_mode or __pve_leave_plan.is_optional | default(true) or not __pve_leave_check.changed
  vars:
    __pve_is_repair: true

- name: Summarise the rejoin
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  tasks:
    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          imports: [site]
          modules: [sddc.pve.pve_cluster_member, sddc.pve.pve_cluster_join]
          changes:
            - >-
              {{ __pve_leave_plan.turns | map(attribute='name') | join(', ')
              ~ " would join again after the removal, and get the cluster's /etc/pve and /etc/corosync"
              ~ ('' if __pve_leave_plan.is_optional or not __pve_leave_check.changed else ' (the join cannot be checked before that)')
              if ansible_check_mode and __pve_leave_plan.turns | default([]) else '' }}
      run_once: true
