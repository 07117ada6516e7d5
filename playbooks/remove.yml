---
# Removes nodes from their cluster and cleans up their leftovers. A reachable node is first separated from the cluster. An unreachable node
# must be powered off.
#   ansible-playbook -i hosts.ini sddc.pve.remove -e pve_remove=node4 [-e pve_leave_migrate=true] [--check --diff]
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: remove

- name: Remove nodes from a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  vars:
    # Accepts a list or a comma-separated string.
    pve_leave_nodes: "{{ pve_remove | default([]) | split(',') if pve_remove | default([]) is string else pve_remove | default([]) }}"
  roles:
    - role: sddc.pve.leave
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_failover, sddc.pve.pve_retire, sddc.pve.pve_cluster_member]
          changes: ["{{ ('add the quorum device' if ansible_check_mode else 'the quorum device was added') if __pve_leave_plan.adds_device else '' }}"]
          next: >-
            {{ 'Remove ' ~ __pve_still_listed | join(', ') ~ ' from the inventory, or sddc.pve.site joins '
            ~ ('it' if __pve_still_listed | length == 1 else 'them') ~ ' again. Then run sddc.pve.site,
            which updates /etc/hosts and the firewall rules.' if __pve_still_listed else '' }}
      vars:
        __pve_still_listed: "{{ __pve_leave_plan.turns | map(attribute='name') | select('in', __pve_inventory.host_of) | list }}"
      run_once: true
