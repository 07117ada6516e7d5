---
argument_specs:
  main:
    short_description: Change corosync's links of a running Proxmox VE cluster
    description:
      - Makes the links those of the inventory, see P(sddc.pve.inventory#role), with M(sddc.pve.pve_cluster_links).
      - Opens the ports for new addresses and measures each new link first. High availability is disarmed meanwhile.
      - Runs on the whole group, and needs every member online.
    options:
      pve_links_timeout:
        type: int
        default: 300
        description: Seconds for all changes. After that they are undone.
      pve_probe:
        type: bool
        default: true
        description: Whether new links are measured before corosync gets them.
      pve_probe_count:
        type: int
        default: 20
        description: Probes to each node on each new link.
      pve_probe_latency_limit:
        type: int
        default: 10
        description: Milliseconds. A link whose fastest round trip takes as long is refused.
      pve_probe_loss_limit:
        type: int
        default: 10
        description: Percent. A direction of a link that loses as much is refused.
      pve_probe_ignore:
        type: list
        elements: str
        default: []
        description: Ids of the probe's checks that should warn instead of refuse.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
      pve_validate_timeout:
        type: int
        default: 60
        description: Seconds that the cluster may take to become healthy.
