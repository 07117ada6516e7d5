---
argument_specs:
  main:
    short_description: Read the inventory for the other sddc.pve roles
    description:
      - The other roles depend on this role, so that they all take the same names, addresses and links from the inventory.
      - Values that the inventory does not specify are taken from the node itself, using M(sddc.pve.pve_inventory_info). A value that does
        not match the node is refused before anything is changed.
    options:
      cluster_name:
        type: str
        default: sddc-cluster
        description:
          - Name of the cluster, consisting of 1 to 15 letters, digits and hyphens. It cannot be changed later.
          - The default applies only to a new cluster. For an existing cluster, the playbooks use the name that its nodes report. If you set
            this variable, they refuse nodes that are in a cluster with a different name.
      pve_group:
        type: str
        default: proxmox_nodes
        description: >-
          The inventory group that contains every node of the cluster, regardless of C(--limit). The playbooks read this variable from the
          inventory or from C(-e).
      pve_ignore_checks:
        type: list
        elements: str
        description:
          - The findings to accept, in every playbook and role. An entry is a check ID such as V(bridge-up), or an ID and a node such as
            V(node-off:node4). An ID in the variables of only some nodes applies only to those nodes.
          - Mandatory checks cannot be ignored. An unknown ID or node is refused before anything is changed.
      pve_spelling_ignore:
        type: list
        elements: str
        description:
          - Your own variables whose names resemble this collection's variables but serve a different purpose.
          - The playbooks warn about any other variable that looks misspelt. They stop if the mistake would become permanent, which is the
            case for the name of a new cluster and for the address, links, node ID and votes of a new node.
      pve_node_name:
        type: str
        description: >-
          Name of the node. This is a host variable. Defaults to the inventory name up to the first dot or, if the inventory name is an IP
          address, to the node's host name.
      pve_address:
        type: str
        description:
          - IP address at which the other nodes reach this node, used for C(/etc/hosts) and the API. This is a host variable.
          - By default a member keeps the address that its name resolves to, and a new node uses its address in the members' network.
          - Failing that, the default is C(ansible_host) or the inventory name if it is one of the node's IP addresses, then O(pve_link0),
            and finally the address that the node's host name resolves to on the node.
      pve_link0:
        type: str
        description:
          - Address of this node on corosync link 0, with an optional priority, for example V(10.10.2.21,priority=20). The link with the
            highest priority carries the traffic. This is a host variable.
          - By default a member keeps its link, and a new node uses its address in the link's network, or O(pve_address) otherwise. If a
            cluster was formed without link 0, the link is not added, and new nodes join without it.
      pve_link1: &link
        type: str
        description: Same as O(pve_link0), for an additional link. All nodes of a new cluster must have the same links.
      pve_link2: *link
      pve_link3: *link
      pve_link4: *link
      pve_link5: *link
      pve_link6: *link
      pve_link7: *link
      pve_links:
        type: dict
        description:
          - >-
            The network of each corosync link by link number, for example V({0: 10.10.1.0/24, 1: 10.10.2.0/24}). Use it instead of listing
            the addresses of every node. Each node uses the single address that it has in the network.
          - A node's O(pve_link0) and other link variables take precedence.
      pve_nodeid:
        # The value is a number, but pve_inventory_info checks it and reports the host. A failed type check here would only drop the host
        # from the play.
        type: str
        description: The corosync node ID of this node. This is a host variable. Defaults to the lowest unused ID.
      pve_votes:
        type: str
        description: >-
          Number of votes that this node has. This is a host variable. Defaults to 1. A node with 0 votes can join only with the
          methods V(brokered), V(token) and V(ssh).
