---
- name: Form a cluster without a password
  hosts: proxmox_nodes
  gather_facts: false
  vars:
    first: "{{ groups.proxmox_nodes[0] }}"
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight:
        cluster_name: sddc-cluster
      register: checked

    - name: Create the cluster on the first node
      sddc.pve.pve_cluster_create:
        cluster_name: sddc-cluster
      when: inventory_hostname == first

    - name: Issue a token for each new node
      sddc.pve.pve_join_credential:
        cluster_name: sddc-cluster
        type: token
        ttl: 3600
      delegate_to: "{{ first }}"
      when: inventory_hostname != first and not checked.is_member
      no_log: true
      register: token

    - name: Join the others
      sddc.pve.pve_cluster_join:
        cluster_name: sddc-cluster
        method: token
        token: "{{ token.join_string | default(omit) }}"
      when: inventory_hostname != first

    - name: Prove that the cluster is healthy
      sddc.pve.pve_cluster_validate:
        cluster_name: sddc-cluster
        nodes: "{{ groups.proxmox_nodes }}"
