---
argument_specs:
  main:
    short_description: Prepare Proxmox VE nodes for a cluster
    description:
      - Sets up any cluster prerequisites that a node is missing.
      - If the inventory does not match the nodes, no node is changed.
      - The nodes, their addresses and their links are taken from the inventory. See P(sddc.pve.inventory#role).
    options:
      pve_repository:
        type: str
        choices: [keep, no-subscription, enterprise]
        default: keep
        description:
          - Repository for the Proxmox VE packages. V(keep) leaves the apt sources unchanged.
          - V(no-subscription) adds the public Proxmox repository and disables the enterprise repository, including the one for Ceph. Until
            this is done, a freshly installed node without a subscription cannot install any packages.
          - V(enterprise) adds the repository for nodes with a subscription. It is refused on a node without a subscription.
          - Only C(/etc/apt/sources.list.d/sddc-pve.sources) is written. Your own mirrors and any disabled sources are left unchanged.
      pve_packages:
        type: list
        elements: str
        default: [chrony, iptables]
        description: Debian packages to install on every node.
      pve_hosts_manage:
        type: bool
        default: true
        description:
          - Whether to list every node of the group in C(/etc/hosts), with the address at which the other nodes reach it.
          - The node's own name is removed from the 127.0.1.1 entry, because Proxmox VE cannot use that address.
          - If a member's address changes, C(pve-cluster) is restarted on it, so that it announces the new address.
      pve_time_service:
        type: str
        choices: [auto, none]
        default: auto
        description: >-
          V(auto) starts chrony on a node whose clock is not synchronised, or systemd-timesyncd if chrony cannot be installed. V(none)
          leaves time synchronisation to you.
      pve_time_wait:
        type: int
        default: 30
        description: Timeout in seconds for a newly started time service to synchronise the clock.
      pve_firewall_manage:
        type: bool
        default: true
        description:
          - Whether to open the ports below to the addresses of the nodes in the group.
          - Existing access is preserved. The TCP ports are also opened to the controller if the node's other rules would block it. If an
            earlier release opened the ports to all addresses and other rules would block some clients, the ports stay open to all
            addresses, unless pve-firewall is filtering on the node.
          - If new rules could lock a client out, the role tests a new connection. If the test fails, the node restores its previous rules
            within two minutes, and the play reports this.
          - If pve-firewall is enabled, the rules are added to C(/etc/pve/firewall/cluster.fw) after the existing rules. Otherwise they go
            into a separate iptables chain, C(SDDC-PVE), which C(sddc-pve-firewall.service) loads at every boot.
      pve_firewall_tcp_ports:
        type: list
        elements: str
        default: ["22", "83", "85", "111", "2049", "3128", "8006", "5900:5999", "60000:60050"]
        description: TCP ports to open. Each entry is a single port or a range written as FIRST:LAST.
      pve_firewall_udp_ports:
        type: list
        elements: str
        default: ["111", "2049"]
        description: UDP ports to open. Each entry is a single port or a range written as FIRST:LAST.
      pve_firewall_corosync_ports:
        type: list
        elements: str
        default: ["5404:5412"]
        description: UDP ports to open for corosync. Link N uses port 5405 + N.
      pve_host_keys_manage:
        type: bool
        default: true
        description:
          - Whether to store the SSH host keys of all nodes on every node, in C(/etc/ssh/ssh_known_hosts2). SSH reads this file in addition
            to C(ssh_known_hosts), and Proxmox VE never writes to it.
          - The keys are read from the nodes over the play's connections and are never scanned from the network. The file is written only if
            every node in the group was reached.
      pve_audit_rotate:
        type: bool
        default: true
        description: >-
          Whether logrotate rotates the audit log C(/var/log/pve-cluster-audit.jsonl) monthly. The rotation keeps the log's hash chain
          intact.
      pve_audit_keep:
        type: int
        default: 24
        description: Number of months for which the audit log is kept.
      pve_post_install_script:
        type: path
        description:
          - Your own script to run on each node, such as C(proxmox-post-install.sh). It is looked up in the same way as by the
            M(ansible.builtin.script) module.
          - The script runs as root, and runs again only if its content changes. A marker file under C(/var/lib/sddc-pve/post-install)
            records each version that has run.
