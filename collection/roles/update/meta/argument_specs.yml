---
argument_specs:
  main:
    short_description: Update the nodes of a Proxmox VE cluster, one after the other
    description:
      - Each node goes out of service, is updated, rebooted where a new kernel, a package or a service asks for it, and comes back with
        its guests. The cluster must be healthy before a node goes, and again before the next one does.
      - Stops at the first problem. Run again, it continues with the node at which it stopped.
      - Runs on the whole group, and only while every node can be reached.
    options:
      pve_update_reboot:
        type: str
        choices: [auto, never]
        default: auto
        description: >-
          V(never) updates packages, and only reports that a reboot is due, as for a cluster of two without a quorum device.
      pve_update_timeout:
        type: int
        default: 3600
        description: Seconds for the packages of a node.
      pve_update_boot_timeout:
        type: int
        default: 900
        description: Seconds that a node may take to come back from its reboot.
      pve_update_settle_timeout:
        type: int
        default: 900
        description: Seconds that high availability and Ceph may take to settle after a node came back.
      pve_validate_timeout:
        type: int
        default: 60
        description: Seconds that the cluster may take to become healthy after a node came back.
      pve_validate_stable_for:
        type: int
        default: 6
        description: Seconds for which it must then stay healthy.
      pve_maintenance_shutdown:
        type: list
        elements: int
        default: []
        description: >-
          IDs of guests that may be shut down where they can't move. They are started again when the node comes back.
      pve_maintenance_local_disks:
        type: bool
        default: false
        description: Whether disks on local storages may be copied to another node. That takes time, and space on that node.
      pve_maintenance_return:
        type: bool
        default: true
        description: >-
          Whether guests that migrated are moved back when their node is back. High availability brings its own back in any
          case.
      pve_maintenance_ignore:
        type: list
        elements: str
        choices:
          [quorum-forecast, maintenance-forecast, ceph-forecast, memory-forecast, release-forecast, space-forecast, processor-forecast,
           unknown-settings, tasks-running, guest-off]
        default: []
        description: Refusals of the role maintenance to ignore.
      pve_maintenance_timeout:
        type: int
        default: 3600
        description: Seconds to wait for a node's backups and other tasks, and for a migration that makes no progress.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
