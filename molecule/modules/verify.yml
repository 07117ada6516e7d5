---
# Asks corosync and looks at files; none of our modules takes part.
- name: Verify the cluster
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Ask for the votes
      ansible.builtin.command: corosync-quorumtool -s
      register: votes
      changed_when: false

    - name: Every node is a member and the cluster is quorate
      ansible.builtin.assert:
        that:
          - votes.stdout is search('(?m)^Quorate:\s+Yes')
          - votes.stdout is search('(?m)^Expected votes:\s+3$')
          - votes.stdout is search('(?m)^Total votes:\s+3$')
        fail_msg: "{{ votes.stdout_lines }}"
        quiet: true

    - name: The node has a certificate of the cluster
      ansible.builtin.command: openssl verify -CAfile /etc/pve/pve-root-ca.pem /etc/pve/local/pve-ssl.pem
      changed_when: false

    - name: No group of a join's turn is left
      ansible.builtin.command: grep -s sddc-pve-join /etc/pve/user.cfg
      register: turns
      changed_when: false
      failed_when: turns.stdout != ''
