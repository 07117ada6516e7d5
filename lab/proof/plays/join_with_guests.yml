---
# Forms a cluster from standalone nodes that all keep their guests.
- name: Create the cluster
  hosts: proxmox_nodes[0]
  gather_facts: false
  tasks:
    - name: Create the cluster on the first node
      sddc.pve.pve_cluster_create:
        cluster_name: "{{ cluster_name }}"

- name: Join the other nodes
  hosts: proxmox_nodes[1:]
  gather_facts: false
  serial: 1
  tasks:
    - name: Generate a key on the joining node
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        state: requested
      register: request

    - name: Admit the node on a member
      sddc.pve.pve_cluster_member:
        cluster_name: "{{ cluster_name }}"
        nodes: ["{{ request.join_request }}"]
      delegate_to: "{{ groups.proxmox_nodes[0] }}"
      register: admitted

    - name: Join with the node's guests
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        join_data: "{{ admitted.join_data[request.join_request.name] | default(omit) }}"
        with_guests: true

- name: Verify the cluster
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Wait until each member sees a healthy cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: "{{ cluster_name }}"
        nodes: "{{ groups.proxmox_nodes }}"
