---
- name: Form a cluster
  hosts: proxmox_nodes
  gather_facts: false
  vars:
    first: "{{ groups.proxmox_nodes[0] }}"
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight:
        cluster_name: sddc-cluster

    - name: Create the cluster on the first node
      sddc.pve.pve_cluster_create:
        cluster_name: sddc-cluster
      when: inventory_hostname == first
      register: created

    - name: Join the others
      sddc.pve.pve_cluster_join:
        cluster_name: sddc-cluster
        method: api
        peer: "{{ hostvars[first].created.address }}"
        fingerprint: "{{ hostvars[first].created.fingerprint }}"
        password: "{{ root_password }}"
      when: inventory_hostname != first

    - name: Prove that the cluster is healthy
      sddc.pve.pve_cluster_validate:
        cluster_name: sddc-cluster
        nodes: "{{ groups.proxmox_nodes }}"
