---
argument_specs:
  main:
    short_description: How the roles of sddc.pve read the inventory
    description:
      - The other roles depend on this one, so that all take the same names, addresses and links from the inventory.
      - What the inventory does not say comes from the node itself, with M(sddc.pve.pve_inventory_info). A value that contradicts the
        node is refused before anything changes.
    options:
      cluster_name:
        type: str
        default: sddc-cluster
        description: Name of the cluster, 1 to 15 letters, digits and hyphens. It can't be changed later.
      pve_group:
        type: str
        default: proxmox_nodes
        description: >-
          The inventory group that holds every node of the cluster, whatever C(--limit) says. The playbooks take it from the
          inventory or from C(-e).
      pve_spelling_ignore:
        type: list
        elements: str
        description:
          - Variables of yours whose names are nearly those of this collection's, and that are meant for something else.
          - >-
            The playbooks warn of any other such variable. They stop where the mistake would stay in the cluster: in the name of a new
            cluster, or in the address, links, id or votes of a new node.
      pve_node_name:
        type: str
        description: >-
          The node's name, a host variable. Default is the inventory name up to its first dot; where that is an address, the node's
          own name.
      pve_address:
        type: str
        description:
          - IP address under which the other nodes reach this one, for C(/etc/hosts) and the API. A host variable.
          - By default a member keeps the address that its name has, and a new node takes its address in the members' network.
          - Otherwise it is C(ansible_host), or the inventory name, where that is an IP address of the node; else O(pve_link0); else
            the address that the node's own name has there.
      pve_link0:
        type: str
        description:
          - Address of this node on corosync's link 0, with an optional priority as in V(10.10.2.21,priority=20).
            The highest priority carries the traffic. A host variable.
          - By default a member keeps its link, and a new node takes its address in that network; else O(pve_address).
            A cluster that was formed without link 0 stays so, and its new nodes join without.
      pve_link1: &link
        type: str
        description: As O(pve_link0), for another link. All nodes have the same links.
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
            Network of each of corosync's links by its number, as in V({0: 10.10.1.0/24, 1: 10.10.2.0/24}), where you do not
            want to write down every node's addresses. Each node takes the one address that it has in the network.
          - O(pve_link0) and so on of a node take precedence.
      pve_nodeid:
        # A number; pve_inventory_info names the host where it is none, which a check of types would only leave out.
        type: str
        description: corosync's id of this node, a host variable. Default is the lowest that is free.
      pve_votes:
        type: str
        description: Votes of this node, a host variable. Default is 1.
