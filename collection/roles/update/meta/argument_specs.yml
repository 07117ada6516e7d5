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
        choices: [auto, never]
        default: auto
        description: >-
          V(never) updates the packages and only reports that a reboot is required. This is useful for a two-node cluster without a quorum
          device, for example.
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
        description: Timeout in seconds for HA and Ceph to become idle after a node has returned.
      pve_validate_timeout:
        type: int
        default: 60
        description: Timeout in seconds for the cluster to become healthy after a node has returned.
      pve_validate_stable_for:
        type: int
        default: 6
        description: Number of seconds for which the cluster must stay healthy once it has become healthy.
      pve_maintenance_shutdown:
        type: list
        elements: int
        default: []
        description: IDs of the guests that may be shut down if they cannot be migrated. They are started again when the node returns to service.
      pve_maintenance_local_disks:
        type: bool
        default: false
        description: Whether disks on local storages may be copied to another node. Copying takes time and uses space on the target node.
      pve_maintenance_return:
        type: bool
        default: true
        description: >-
          Whether migrated guests are moved back when their node returns to service. HA moves the guests that it manages back regardless of
          this setting.
      pve_maintenance_ignore:
        type: list
        elements: str
        choices:
          [quorum-forecast, maintenance-forecast, ceph-forecast, memory-forecast, release-forecast, space-forecast, processor-forecast,
           unknown-settings, tasks-running, pending-network, guest-off]
        default: []
        description: IDs of the refusals to ignore, as in the C(maintenance) role.
      pve_maintenance_timeout:
        type: int
        default: 3600
        description: Timeout in seconds for a node's backups and other tasks to finish, and for a migration that makes no progress.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required), a node is not changed if its audit log cannot be written, for example because the disk is full. With
          V(best_effort), the change is made anyway and a warning is shown.
