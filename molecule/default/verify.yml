---
# Verifies the cluster independently of this collection's modules, using corosync's own tools, SSH and the files on the nodes.
- name: Verify the cluster
  hosts: proxmox_nodes
  gather_facts: false
  any_errors_fatal: true
  vars:
    nodes: "{{ groups['proxmox_nodes'] }}"
    links: "{{ [pve_link0, pve_link1] }}"
    others: "{{ (nodes | length) - 1 }}"
  tasks:
    - name: Query the votes
      ansible.builtin.command: corosync-quorumtool -s
      register: votes
      changed_when: false
      failed_when: false

    - name: Check that every node is a member and the cluster is quorate
      ansible.builtin.assert:
        that:
          - votes.stdout is search('(?m)^Quorate:\s+Yes')
          - votes.stdout is search('(?m)^Nodes:\s+' ~ nodes | length ~ '$')
          - votes.stdout is search('(?m)^Expected votes:\s+' ~ nodes | length ~ '$')
          - votes.stdout is search('(?m)^Total votes:\s+' ~ nodes | length ~ '$')
        fail_msg: "{{ votes.stdout_lines + votes.stderr_lines }}"
        quiet: true

    - name: Query the links
      ansible.builtin.command: corosync-cfgtool -n
      register: paths
      changed_when: false
      failed_when: false

    - name: Check that every link to every other node is connected
      ansible.builtin.assert:
        that:
          - paths.stdout_lines | select('search', pattern) | length == others | int
        fail_msg: "link {{ item.0 }}: {{ paths.stdout_lines + paths.stderr_lines }}"
        quiet: true
      vars:
        pattern: 'LINK: {{ item.0 }} udp \({{ item.1 | regex_escape }}->.* enabled connected '
      loop: "{{ range(links | length) | zip(links) }}"

    - name: Read the files that must be identical on all nodes
      ansible.builtin.slurp:
        src: "{{ item }}"
      loop: [/etc/pve/corosync.conf, /etc/corosync/corosync.conf, /etc/pve/pve-root-ca.pem, /etc/corosync/authkey]
      register: shared
      no_log: true

    - name: Check that the cluster files are identical on all nodes
      ansible.builtin.assert:
        that:
          - shared.results | map(attribute='content') | list == hostvars[nodes[0]].shared.results | map(attribute='content') | list
          - shared.results[0].content == shared.results[1].content
          - shared.results[0].content | b64decode is search('cluster_name:\s+' ~ cluster_name)
        quiet: true

    # The copy module cannot be used, because pmxcfs does not allow setting owners or modes.
    - name: Write a file on one node
      ansible.builtin.command:
        argv: [tee, /etc/pve/verify]
        stdin: "{{ now(utc=true) }}"
      run_once: true
      changed_when: false
      register: written

    - name: Read the file on every node
      ansible.builtin.command: cat /etc/pve/verify
      changed_when: false
      register: replicated

    - name: Check that the file was replicated to every node
      ansible.builtin.assert:
        that: replicated.stdout == written.stdout
        quiet: true

    - name: Remove the file
      ansible.builtin.file:
        path: /etc/pve/verify
        state: absent
      run_once: true
      changed_when: false

    - name: Resolve the name of every node
      ansible.builtin.command:
        argv: [getent, ahostsv4, "{{ item }}"]
      loop: "{{ nodes }}"
      register: resolved
      changed_when: false

    - name: Check that every name resolves to its node's address
      ansible.builtin.assert:
        that: item.stdout is match(hostvars[item.item].ansible_host ~ '\s')
        quiet: true
      loop: "{{ resolved.results }}"
      loop_control:
        label: "{{ item.item }}"

    - name: Read the firewall chain
      ansible.builtin.command: iptables -S INPUT
      register: chain
      changed_when: false

    # systemctl is independent of the tool that enabled the services, and checks all three in one call.
    - name: Query whether the services are enabled # noqa: command-instead-of-module
      ansible.builtin.command: systemctl is-enabled corosync.service pve-cluster.service sddc-pve-firewall.service
      register: enabled
      changed_when: false
      failed_when: false

    - name: Check that the chain is loaded and the services are enabled
      ansible.builtin.assert:
        that:
          - "'-A INPUT -j SDDC-PVE' in chain.stdout_lines"
          - enabled.stdout_lines | unique == ['enabled']
        fail_msg: "{{ chain.stdout_lines + enabled.stdout_lines }}"
        quiet: true

    # The play's existing connections may predate the cluster, and therefore the change to root's keys.
    - name: Log in to every node over a new SSH connection
      ansible.builtin.command:
        argv: [cargo, xtask, lab, login]
        chdir: "{{ playbook_dir }}/../.."
      delegate_to: localhost
      run_once: true
      changed_when: false
