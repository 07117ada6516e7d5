---
argument_specs:
  main:
    short_description: Start the guests of a Proxmox VE cluster after a shutdown or a restore
    description:
      - Waits for the nodes of a Proxmox VE cluster and starts the guests that were held back by a shutdown or a restore.
      - It does not power on the nodes.
    options:
      pve_start_timeout:
        type: int
        default: 600
        description: Timeout in seconds for each of three waits, first for the nodes, then for quorum, and then for Ceph and the storages.
      pve_start_skip:
        type: raw
        default: []
        description: IDs of the guests to leave stopped, as a list or separated by commas. Their HA resources are set to the state C(stopped).
      pve_validate_timeout: {declared_in: cluster}
      pve_audit: {declared_in: cluster}
