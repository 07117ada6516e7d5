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
        description: Timeout in seconds for applying all changes. If it expires, the changes are rolled back.
      pve_probe:
        type: bool
        default: true
        description: Whether new links are measured before they are added to corosync.
      pve_probe_count:
        type: int
        default: 20
        description: Number of probes sent to each node on each new link.
      pve_probe_latency_limit:
        type: int
        default: 10
        description: Latency limit in milliseconds. A link is refused if even its fastest round trip reaches this limit.
      pve_probe_loss_limit:
        type: int
        default: 10
        description: Packet loss limit in percent. A link is refused if the loss in either direction reaches this limit.
      pve_probe_ignore:
        type: list
        elements: str
        default: []
        description: IDs of the link probe checks that only warn instead of failing.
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
