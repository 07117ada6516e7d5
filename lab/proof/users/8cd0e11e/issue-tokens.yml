---
- name: Issue tokens now, for nodes that join later
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight:
        cluster_name: prod
      register: checked

    - name: Issue a token for each new node
      sddc.pve.pve_cluster_create:
        cluster_name: prod
        preflight_results: "{{ groups.proxmox_nodes | map('extract', hostvars, 'checked') }}"
      run_once: true
      register: cluster

    - name: Save the tokens
      ansible.builtin.copy:
        content: "{{ {'saved_tokens': cluster.join_tokens} | to_json }}"
        dest: "{{ playbook_dir }}/join-tokens.json"
        mode: "0600"
      run_once: true
      delegate_to: localhost
