---
# Diagnoses a cluster and reports the remedies. Changes nothing unless pve_recover=apply is set.
#   ansible-playbook -i hosts.ini sddc.pve.recover
#   ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply [--check]
#   ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply -e pve_gone=node2,node3    # if quorum is permanently lost
# Only safe repairs are applied: resuming or rolling back interrupted operations, replacing an outdated corosync.conf with the cluster's
# version, reloading a corosync that has not read that version, starting services, removing partially joined nodes whose corosync is
# stopped, and issuing missing member certificates. All other remedies are printed for the administrator.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: recover

- name: Recover a Proxmox VE cluster
  hosts: "{{ __pve_group }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.recover
  tasks:
    - name: Find out what is unprotected
      ansible.builtin.import_role:
        name: sddc.pve.inventory
        tasks_from: protection
      when: pve_recover | default('') == 'apply'

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_cluster_recover, sddc.pve.pve_cluster_quorum, sddc.pve.pve_cluster_member, sddc.pve.pve_cluster_trust]
      run_once: true
      when: pve_recover | default('') == 'apply'
