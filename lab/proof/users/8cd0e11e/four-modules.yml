---
- name: Form a cluster
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight:
        cluster_name: prod
      register: checked

    - name: Create the cluster, and issue a token for each new node
      sddc.pve.pve_cluster_create:
        cluster_name: prod
        preflight_results: "{{ groups.proxmox_nodes | map('extract', hostvars, 'checked') }}"
      run_once: true
      register: cluster

    - name: Join the new nodes
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        join_tokens: "{{ cluster.join_tokens }}"

    - name: Verify the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: prod
        nodes: "{{ groups.proxmox_nodes }}"
