---
- name: Check the cluster before a deployment
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Check each node
      sddc.pve.pve_preflight_info:
        cluster_name: "{{ cluster_name }}"
        nodes:
          - {name: pve1, address: 10.10.1.21}
          - {name: pve2, address: 10.10.1.22}
          - {name: pve3, address: 10.10.1.23}
      register: preflight

    - name: Gather the facts
      sddc.pve.pve_cluster_info:
      register: node

    - name: Validate the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        nodes: "{{ groups.proxmox_nodes }}"

    - name: Require a member
      ansible.builtin.assert:
        that:
          - preflight.ok
          - node.info.state == 'member'
          - node.info.cluster.nodes | map(attribute='name') | sort == groups.proxmox_nodes
