---
- name: Form a cluster
  hosts: proxmox_nodes
  gather_facts: false
  vars:
    first: "{{ groups.proxmox_nodes[0] }}"
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight:
        cluster_name: prod

    - name: Create the cluster on the first node
      sddc.pve.pve_cluster_create:
        cluster_name: prod
      when: inventory_hostname == first
      register: created

    - name: Join the other nodes
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        method: api
        peer: "{{ hostvars[first].created.address }}"
        fingerprint: "{{ hostvars[first].created.fingerprint }}"
        password: "{{ root_password }}"
      when: inventory_hostname != first

    - name: Verify the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: prod
        nodes: "{{ groups.proxmox_nodes }}"
