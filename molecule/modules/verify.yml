---
# Verifies the cluster independently of this collection's modules, using corosync's own tools and the files on the nodes.
- name: Verify the cluster
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Query the votes
      ansible.builtin.command: corosync-quorumtool -s
      register: votes
      changed_when: false

    - name: Check that every node is a member and the cluster is quorate
      ansible.builtin.assert:
        that:
          - votes.stdout is search('(?m)^Quorate:\s+Yes')
          - votes.stdout is search('(?m)^Expected votes:\s+3$')
          - votes.stdout is search('(?m)^Total votes:\s+3$')
        fail_msg: "{{ votes.stdout_lines }}"
        quiet: true

    - name: Check that the node's certificate was issued by the cluster's CA
      ansible.builtin.command: openssl verify -CAfile /etc/pve/pve-root-ca.pem /etc/pve/local/pve-ssl.pem
      changed_when: false

    - name: Check that no join lock group is left in user.cfg
      ansible.builtin.command: grep -s sddc-pve-join /etc/pve/user.cfg
      register: lock_groups
      changed_when: false
      failed_when: lock_groups.stdout != ''
