---
argument_specs:
  main:
    short_description: Rename members of a running Proxmox VE cluster
    description:
      - Changes the host name, moves the node's guests and settings, and updates the cluster's configuration. The node ID stays the same.
      - Guests keep running, and HA is disarmed meanwhile. Runs on the whole group and requires every member to be online.
    options:
      pve_new_name:
        type: str
        description: The new name of a member, without a domain. Set it for each host that is renamed.
      pve_audit: {declared_in: cluster}
      pve_validate_timeout: {declared_in: cluster}
