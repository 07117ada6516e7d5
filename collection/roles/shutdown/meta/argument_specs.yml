---
argument_specs:
  main:
    short_description: Shut down an entire Proxmox VE cluster
    description:
      - Shuts down an entire Proxmox VE cluster, including its guests, HA and Ceph.
      - The shutdown continues even if the controller is one of the guests.
    options:
      pve_shutdown_timeout:
        type: int
        default: 600
        description: >-
          Number of seconds within which the nodes are powered off, at least 60. A guest that is still running one minute before this
          deadline is forcibly stopped.
      pve_shutdown_force:
        type: bool
        default: false
        description: >-
          Whether to continue even if a member is offline or not in the play, Ceph is unhealthy, or a backup or migration is running.
      pve_shutdown_prepare:
        type: bool
        default: false
        description: Whether to only install the program that a UPS daemon calls on each node, without shutting anything down.
      pve_audit: {declared_in: cluster}
