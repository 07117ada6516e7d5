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
      pve_network_undo_after: {declared_in: network}
      pve_links_timeout: {declared_in: links}
      pve_probe: {declared_in: cluster}
      pve_audit: {declared_in: cluster}
      pve_validate_timeout: {declared_in: cluster}
