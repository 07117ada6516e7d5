---
- name: Join with the saved tokens
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Join the new nodes
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        join_tokens: "{{ saved_tokens }}"
