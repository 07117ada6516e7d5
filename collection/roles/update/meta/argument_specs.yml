---
argument_specs:
  main:
    short_description: Update the nodes of a Proxmox VE cluster one at a time
    description:
      - Each node is taken out of service, updated, rebooted if a new kernel, a package or a service requires it, and returned to service
        with its guests. The cluster must be healthy before each node is taken out of service.
      - Stops at the first problem. The next run continues with the node at which the previous run stopped.
      - Runs on the whole group and requires every node to be reachable.
    options:
      pve_update_reboot:
        type: str
        choices: [auto, never, always]
        default: auto
        description: >-
          V(never) updates the packages and only reports that a reboot is required. This is useful for a two-node cluster without a quorum
          device, for example. V(always) reboots a node even if it is up to date, for example to load new firmware or microcode.
      pve_update_evacuate:
        type: str
        choices: [always, reboot]
        default: always
        description: With V(reboot), the guests are migrated off a node only if it is rebooted. Otherwise they keep running during the update.
      pve_update_timeout:
        type: int
        default: 3600
        description: Timeout in seconds for updating the packages on one node.
      pve_update_boot_timeout:
        type: int
        default: 900
        description: Timeout in seconds for a node to come back up after its reboot.
      pve_update_settle_timeout:
        type: int
        default: 900
        description: Timeout in seconds for HA and Ceph to become idle after a node has returned or a Ceph daemon has restarted.
      pve_validate_timeout: {declared_in: cluster}
      pve_validate_stable_for: {declared_in: cluster}
      pve_maintenance_shutdown: {declared_in: maintenance}
      pve_maintenance_local_disks: {declared_in: maintenance}
      pve_maintenance_return: {declared_in: maintenance}
      pve_maintenance_ignore: {declared_in: maintenance}
      pve_maintenance_timeout: {declared_in: maintenance}
      pve_audit: {declared_in: cluster}
