---
argument_specs:
  main:
    short_description: Write an encrypted archive of a Proxmox VE cluster's configuration
    description:
      - Writes an encrypted archive of the configuration of a Proxmox VE cluster to the controller.
      - Needs one member with quorum. The file is read back and opened before the role ends.
    options:
      pve_archive_password:
        type: str
        no_log: true
        description: The archive's password, of 12 characters or more, in quotes. Keep it in a vault, and in a place that outlives the cluster.
      pve_archive_dir:
        type: str
        default: "."
        description: The directory on the controller that gets the archive. No earlier archive is removed.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
