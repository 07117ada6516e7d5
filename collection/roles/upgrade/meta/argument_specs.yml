---
argument_specs:
  main:
    short_description: Upgrade a Proxmox VE cluster to the next major release, one node at a time
    description:
      - Checks all nodes and changes nothing until every finding is resolved or accepted. Ceph is upgraded first, to the release that the
        new Proxmox VE requires. Each node is then taken out of service, upgraded, rebooted, and returned to service with its guests.
      - Stops at the first problem. The next run continues where the previous run stopped.
      - Runs on the whole group and requires every node to be reachable.
    options:
      pve_upgrade_to:
        type: int
        default: 9
        description: The major release of Proxmox VE to upgrade to.
      pve_upgrade_ceph:
        type: raw
        default: ""
        description: >-
          Ceph release to upgrade to, for example V(tentacle) or V(20). If this is set, only Ceph is upgraded. Proxmox VE stays on its
          release, guests are not migrated, and nodes are not rebooted.
      pve_upgrade_nodes:
        type: list
        elements: str
        default: []
        description: >-
          Nodes to upgrade in this run. If the list is empty, all nodes are upgraded. The checks and the Ceph upgrade always cover all
          nodes.
      pve_upgrade_accept:
        type: list
        elements: str
        default: []
        description: IDs of the findings that you accept. This variable can be set per host.
      pve_upgrade_timeout:
        type: int
        default: 7200
        description: Timeout in seconds for upgrading the packages on one node.
      pve_update_boot_timeout:
        type: int
        default: 900
        description: Timeout in seconds for a node to come back up after its reboot.
      pve_update_settle_timeout:
        type: int
        default: 900
        description: Timeout in seconds for HA and Ceph to become idle after a node has returned or a daemon has restarted.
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
