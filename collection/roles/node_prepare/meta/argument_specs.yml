---
argument_specs:
  main:
    short_description: Prepare Proxmox VE nodes for a cluster
    description:
      - Supplies what a cluster needs of each node and what the node lacks, with M(sddc.pve.pve_node_prepare).
      - Changes nothing on any node if the inventory does not match the nodes.
      - The nodes, their addresses and links come from the inventory, see P(sddc.pve.inventory#role).
    options:
      pve_repository:
        type: str
        choices: [keep, no-subscription, enterprise]
        default: keep
        description:
          - Where the packages of Proxmox VE come from. V(keep) leaves the sources of apt as they are.
          - V(no-subscription) adds Proxmox's public repository and switches off the enterprise one, for Ceph too. A fresh node
            without a subscription can't install any package until then.
          - V(enterprise) adds the repository for nodes with a subscription, and refuses on a node without one.
          - Only C(/etc/apt/sources.list.d/sddc-pve.sources) is written. Mirrors, and what you disabled, stay.
      pve_packages:
        type: list
        elements: str
        default: [chrony, iptables]
        description: Debian packages that every node should have.
      pve_hosts_manage:
        type: bool
        default: true
        description:
          - Whether C(/etc/hosts) should name every node of the group, each by the address that the others reach it at.
          - The node's own name is removed from 127.0.1.1, where Proxmox VE would not find it.
      pve_time_service:
        type: str
        choices: [auto, none]
        default: auto
        description: >-
          V(auto) starts chrony, or systemd-timesyncd where chrony can't be installed, on a node whose time is not
          synchronised. V(none) leaves time to you.
      pve_time_wait:
        type: int
        default: 30
        description: Seconds to wait for a time service that was just started to synchronise.
      pve_firewall_manage:
        type: bool
        default: true
        description:
          - Whether to open the ports below to the addresses of the group's nodes.
          - Existing access is kept. The TCP ports are open to the controller too, where other rules of the node would drop
            it. Where an earlier release opened them to everybody and other rules would drop somebody, they stay open to everybody, unless
            pve-firewall filters the node.
          - Where new rules replace others, the role opens a new connection. If that fails, the node loads its former rules
            again within two minutes, and the play says so.
          - Where pve-firewall is on, they become rules in C(/etc/pve/firewall/cluster.fw), behind those that are there. Elsewhere they
            are an iptables chain C(SDDC-PVE) of its own, loaded at every boot by C(sddc-pve-firewall.service).
      pve_firewall_tcp_ports:
        type: list
        elements: str
        default: ["22", "83", "85", "111", "2049", "3128", "8006", "5900:5999", "60000:60050"]
        description: TCP ports, single or as FIRST:LAST.
      pve_firewall_udp_ports:
        type: list
        elements: str
        default: ["111", "2049"]
        description: UDP ports, single or as FIRST:LAST.
      pve_firewall_corosync_ports:
        type: list
        elements: str
        default: ["5404:5412"]
        description: UDP ports of corosync. Its link N is on 5405 + N.
      pve_host_keys_manage:
        type: bool
        default: true
        description:
          - Whether every node should know the ssh host keys of all, in C(/etc/ssh/ssh_known_hosts2), which sshd reads
            beside C(ssh_known_hosts) and Proxmox VE never writes.
          - The keys come from the nodes themselves over the connections of this play, never from the network. The file is
            only written when every node of the group was reached.
      pve_audit_rotate:
        type: bool
        default: true
        description: >-
          Whether logrotate should rotate the audit trail C(/var/log/pve-cluster-audit.jsonl) each month, in a way that
          keeps its chain of hashes whole.
      pve_audit_keep:
        type: int
        default: 24
        description: How many months of the audit trail are kept.
      pve_post_install_script:
        type: path
        description:
          - A script of yours, such as C(proxmox-post-install.sh), looked for as the M(ansible.builtin.script) module does.
          - Runs as root once for each content; a file below C(/var/lib/sddc-pve/post-install) remembers it.
