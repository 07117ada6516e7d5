---
- name: Form a cluster
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Check the node
      sddc.pve.pve_preflight:
        cluster_name: prod
        link0: "{{ pve_link0 | default(omit) }}"
        link1: "{{ pve_link1 | default(omit) }}"
      register: checked

    - name: Create the cluster on the first node, and issue a token for this one
      sddc.pve.pve_cluster_create:
        cluster_name: prod
        preflight_results: ["{{ checked }}"]
      delegate_to: "{{ groups.proxmox_nodes | first }}"
      register: cluster

    - name: Join the cluster
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        join_tokens: "{{ cluster.join_tokens }}"

    - name: Verify the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: prod
