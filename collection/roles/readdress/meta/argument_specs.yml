---
argument_specs:
  main:
    short_description: Change the management addresses of members of a running Proxmox VE cluster
    description:
      - Adds each new address to the old one, moves everything that refers to the old address, and removes it last.
      - Guests keep running, and HA is disarmed meanwhile. Runs on the whole group and requires every member to be online.
    options:
      pve_new_address:
        type: str
        description: >-
          The new management address of a member, for example V(10.20.0.11/24). Set it for each host that moves. The prefix length is
          optional within the same network.
      pve_new_gateway:
        type: str
        description: The new default gateway of the members that move. It is required if the present gateway is not in the new network.
      pve_network_undo_after:
        type: int
        default: 45
        description: Number of seconds within which a node must apply the change and accept a new connection. Otherwise it rolls back.
      pve_links_timeout:
        type: int
        default: 300
        description: Timeout in seconds for moving the corosync links. If it expires, the links are rolled back.
      pve_probe:
        type: bool
        default: true
        description: Whether new links are measured before they are added to corosync.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required), a node is not changed if its audit log cannot be written, for example because the disk is full. With
          V(best_effort), the change is made anyway and a warning is shown.
      pve_validate_timeout:
        type: int
        default: 60
        description: Timeout in seconds for the cluster to become healthy.
