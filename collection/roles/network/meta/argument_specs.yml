---
argument_specs:
  main:
    short_description: Manage bonds, VLANs, bridges, addresses and routes of Proxmox VE nodes
    description:
      - Checks the change on all nodes, then applies it to one node at a time with M(sddc.pve.pve_network).
      - If the change makes a node unreachable or breaks one of its corosync links, the node rolls it back. The remaining nodes are left
        unchanged.
    options:
      pve_networks:
        type: list
        elements: dict
        default: []
        description: >-
          Network interfaces of a node, in the format of O(sddc.pve.pve_network#module:interfaces). An address includes its prefix length,
          for example V(10.10.2.21/24), and can be a template that uses host variables such as C(pve_link1).
      pve_network_undo_after:
        type: int
        default: 45
        description: Number of seconds within which a node must apply the change and accept a new connection. Otherwise it rolls back.
      pve_audit: {declared_in: cluster}
