---
argument_specs:
  main:
    short_description: Upgrade a Proxmox VE cluster to the next major release, one node after the other
    description:
      - Checks all nodes, and changes nothing until each finding is settled or accepted. Then Ceph gets the release that the new
        Proxmox VE needs. Then each node goes out of service, is upgraded and rebooted, and comes back with its guests.
      - Stops at the first problem. Run again, it continues where it stopped.
      - Runs on the whole group, and only while every node can be reached.
    options:
      pve_upgrade_to:
        type: int
        default: 9
        description: The major release.
      pve_upgrade_ceph:
        type: raw
        default: ""
        description: >-
          A release of Ceph, as in V(tentacle) or V(20). Only Ceph is upgraded then: Proxmox VE keeps its release, no guest moves, and no
          node reboots.
      pve_upgrade_nodes:
        type: list
        elements: str
        default: []
        description: The nodes that are upgraded in this run; all if it is empty. All are checked, and Ceph is upgraded on all.
      pve_upgrade_accept:
        type: list
        elements: str
        default: []
        description: Findings that you accept, by id. A host may have its own.
      pve_upgrade_timeout:
        type: int
        default: 7200
        description: Seconds for the packages of a node.
      pve_update_boot_timeout:
        type: int
        default: 900
        description: Seconds that a node may take to come back from its reboot.
      pve_update_settle_timeout:
        type: int
        default: 900
        description: Seconds that high availability and Ceph may take to settle after a node came back, or a daemon restarted.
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
