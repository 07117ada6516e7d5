---
- name: Join the new node with a token
  hosts: pve4
  gather_facts: false
  tasks:
    - name: Join
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        method: token
        token: "{{ join_token }}"
        links:
          - {number: 0, address: 10.10.1.24}
          - {number: 1, address: "{{ pve_link1 }}"}
