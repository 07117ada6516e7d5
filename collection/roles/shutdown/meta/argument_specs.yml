---
argument_specs:
  main:
    short_description: Shut a whole Proxmox VE cluster down
    description:
      - Shuts a whole Proxmox VE cluster down, with its guests, high availability and Ceph.
      - It goes on when the controller is one of the guests.
    options:
      pve_shutdown_timeout:
        type: int
        default: 600
        description: Seconds until the nodes are off, at least 60. A guest that has not shut down a minute before that is stopped by force.
      pve_shutdown_force:
        type: bool
        default: false
        description: Go on although a member is offline, Ceph is not healthy, or a backup or migration runs.
      pve_shutdown_prepare:
        type: bool
        default: false
        description: Shut nothing down, and only give each node the program that a UPS's daemon calls.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
