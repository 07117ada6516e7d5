---
# All nodes join concurrently. Each uses its entry in `methods` if it has one, and otherwise the join method in `method`.
- name: Form a cluster with any join method
  hosts: proxmox_nodes
  gather_facts: false
  vars:
    first: "{{ groups.proxmox_nodes[0] }}"
    joiners: "{{ groups.proxmox_nodes[1:] }}"
    join_method: "{{ (methods | default({}))[inventory_hostname] | default(method) }}"
    member: "{{ hostvars[first].node.info }}"
    credentials: {ticket: ticket, ssh: ssh_key, token: token}
  module_defaults:
    group/sddc.pve.pve:
      cluster_name: prod
  tasks:
    - name: Create the cluster
      sddc.pve.pve_cluster_create:
      when: inventory_hostname == first
      register: created

    - name: Read the host keys of the first node
      sddc.pve.pve_cluster_info:
      when: inventory_hostname == first
      register: node

    - name: Create a join request on each node
      sddc.pve.pve_cluster_join:
        state: requested
      register: request

    - name: Admit the nodes in one call
      sddc.pve.pve_cluster_member:
        nodes: "{{ joiners | map('extract', hostvars, ['request', 'join_request']) | list }}"
      when: inventory_hostname == first and join_method == 'brokered'
      register: admission

    - name: Issue a credential for each node
      sddc.pve.pve_join_credential:
        type: "{{ credentials[join_method] }}"
        node: "{{ request.join_request.name }}"
        public_key: "{{ request.join_request.public_key }}"
      delegate_to: "{{ first }}"
      when: inventory_hostname != first and join_method in credentials
      register: issued

    - name: Join the cluster
      sddc.pve.pve_cluster_join:
        method: "{{ join_method }}"
        peer: "{{ hostvars[first].created.address }}"
        fingerprint: "{{ hostvars[first].created.fingerprint }}"
        host_keys: "{{ member.host_keys | map(attribute='algorithm') | zip(member.host_keys | map(attribute='key')) | map('join', ' ') }}"
        material: "{{ hostvars[first].admission.join_material[inventory_hostname] | default(omit) }}"
        credential: "{{ issued.credential | default(omit) }}"
        password: "{{ root_password if join_method in ['api', 'expect'] else omit }}"
      when: inventory_hostname != first

    - name: Verify that the cluster is healthy
      sddc.pve.pve_cluster_validate:
        nodes: "{{ groups.proxmox_nodes }}"
      tags: validate
