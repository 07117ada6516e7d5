---
argument_specs:
  main:
    short_description: Change the corosync links of a running Proxmox VE cluster
    description:
      - Uses M(sddc.pve.pve_cluster_links) to make the links match the inventory. See P(sddc.pve.inventory#role).
      - First opens the firewall ports for the new addresses and measures each new link. HA is disarmed while the links are changed.
      - Runs on the whole group and requires every member to be online.
    options:
      pve_links_timeout:
        type: int
        default: 300
        description: Timeout in seconds for changing the corosync links. If it expires, the links are rolled back.
      pve_probe: {declared_in: cluster}
      pve_probe_count: {declared_in: cluster}
      pve_probe_latency_limit: {declared_in: cluster}
      pve_probe_loss_limit: {declared_in: cluster}
      pve_probe_ignore: {declared_in: cluster}
      pve_audit: {declared_in: cluster}
      pve_validate_timeout: {declared_in: cluster}
