---
argument_specs:
  main:
    short_description: Write an encrypted archive of a Proxmox VE cluster's configuration
    description:
      - Writes an encrypted archive of a Proxmox VE cluster's configuration to the controller.
      - Requires one member with quorum. Before the role finishes, it verifies the file by reading it back and decrypting it.
    options:
      pve_archive_password:
        type: str
        no_log: true
        description: >-
          Password of the archive. It must be quoted and at least 12 characters long. Keep it in a vault, in a place that survives the loss
          of the cluster.
      pve_archive_dir:
        type: str
        default: "."
        description: Directory on the controller to which the archive is written. Earlier archives are never removed.
      pve_archive_temporary:
        type: bool
        default: false
        description: >-
          Whether the archive may be written to a directory that is discarded with the job's container in AWX or ansible-runner. Set it if
          your own playbook copies the archive elsewhere.
      pve_audit: {declared_in: cluster}
