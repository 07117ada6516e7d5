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
      pve_archive_password:
        type: str
        no_log: true
        description: Password of the archive, at least 12 characters long. Keep it in a vault, in a place that survives the loss of the cluster.
      pve_restore_only:
        type: raw
        default: []
        description: >-
          Individual items to restore, as a list or separated by commas. Each item is a guest ID, V(storage:NAME), or a file in C(/etc/pve),
          such as V(firewall/cluster.fw).
      pve_gone:
        type: list
        elements: str
        default: []
        description: Members in the archive that are permanently lost and will not be restored, as a list or separated by commas.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required), a node is not changed if its audit log cannot be written, for example because the disk is full. With
          V(best_effort), the change is made anyway and a warning is shown.
