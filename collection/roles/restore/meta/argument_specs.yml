---
argument_specs:
  main:
    short_description: Restore a Proxmox VE cluster, or individual items, from an archive
    description:
      - Rebuilds an archived cluster on freshly installed nodes, or restores individual items into a running cluster.
      - After a full restore, the P(sddc.pve.cluster#role) role validates the cluster and the P(sddc.pve.start#role) role starts the guests.
    options:
      pve_archive:
        type: str
        description: Path of the archive on the controller.
      pve_archive_password: {declared_in: backup}
      pve_restore_only:
        type: raw
        default: []
        description: >-
          Individual items to restore, as a list or separated by commas. Each item is a guest ID, V(storage:NAME), or a file in C(/etc/pve),
          such as V(firewall/cluster.fw).
      pve_gone: {declared_in: recover}
      pve_audit: {declared_in: cluster}
