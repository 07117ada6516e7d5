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
      pve_update_boot_timeout: {declared_in: update}
      pve_update_settle_timeout: {declared_in: update}
      pve_validate_timeout: {declared_in: cluster}
      pve_validate_stable_for: {declared_in: cluster}
      pve_maintenance_shutdown: {declared_in: maintenance}
      pve_maintenance_local_disks: {declared_in: maintenance}
      pve_maintenance_return: {declared_in: maintenance}
      pve_maintenance_ignore: {declared_in: maintenance}
      pve_maintenance_timeout: {declared_in: maintenance}
      pve_audit: {declared_in: cluster}
