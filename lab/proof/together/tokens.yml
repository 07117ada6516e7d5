---
- name: Form a cluster without a password
  hosts: proxmox_nodes
  gather_facts: false
  vars:
    first: "{{ groups.proxmox_nodes[0] }}"
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight:
        cluster_name: prod
      register: checked

    - name: Create the cluster on the first node
      sddc.pve.pve_cluster_create:
        cluster_name: prod
      when: inventory_hostname == first

    - name: Issue a token for each new node
      sddc.pve.pve_join_credential:
        cluster_name: prod
        type: token
        ttl: 3600
      delegate_to: "{{ first }}"
      when: inventory_hostname != first and not checked.is_member
      no_log: true
      register: token

    - name: Join the other nodes
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        method: token
        token: "{{ token.join_string | default(omit) }}"
      when: inventory_hostname != first

    - name: Verify the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: prod
        nodes: "{{ groups.proxmox_nodes }}"
