---
# Dissolves the whole cluster, leaving standalone nodes that can form a new one. Guests are kept, but must be listed explicitly.
#   ansible-playbook -i hosts.ini sddc.pve.reset -e pve_reset_confirm=<cluster name> [--limit node4] [--check --diff]
# With --limit, only the selected nodes leave, and the remaining members remove them from the cluster. If the selected nodes form a
# separate cluster with the same name, that cluster is dissolved.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: reset

- name: Dissolve a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.reset
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_cluster_reset, sddc.pve.pve_cluster_member]
          next: >-
            {{ 'To join the nodes to the remaining cluster, run sddc.pve.site.' if __pve_reset_selection.is_separate | default(false)
            else 'To form a new cluster, run sddc.pve.site.' if __pve_reset_plan is defined else '' }}
      run_once: true
