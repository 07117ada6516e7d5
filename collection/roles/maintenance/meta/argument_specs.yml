---
argument_specs:
  main:
    short_description: Take a Proxmox VE node out of service or return it to service
    description:
      - Uses M(sddc.pve.pve_maintenance) to migrate all running guests off a node so that it can be powered off, and to migrate them back
        afterwards.
      - Runs on the whole group, because any node may be running guests that belong to the returning node.
    options:
      pve_maintenance:
        type: str
        default: ""
        description: Name of the node.
      pve_maintenance_state:
        type: str
        choices: [present, absent]
        default: present
        description: V(present) takes the node out of service. V(absent) returns it to service.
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
        description: >-
          IDs of the refusals to ignore. Maintenance is refused if the other nodes would have no quorum without this node
          (V(quorum-forecast)), if they would have no quorum without this node and the nodes that are already out of service
          (V(maintenance-forecast)), if some Ceph data could not be read or written (V(ceph-forecast)), if the other nodes do not have
          enough memory for the guests (V(memory-forecast)), if the guests' disks would fill a storage (V(space-forecast)), if a VM with the
          CPU type C(host) would return to a less capable CPU (V(processor-forecast)), if a guest has a setting or rule that the collection
          does not recognise (V(unknown-settings)), or if guests would migrate between two major releases during an upgrade
          (V(release-forecast)). With V(tasks-running), the role does not wait for backups. With V(guest-off), a guest that fails to start
          again is left stopped.
      pve_maintenance_timeout:
        type: int
        default: 3600
        description: Timeout in seconds for a node's backups and other tasks to finish, and for a migration that makes no progress.
      pve_audit: {declared_in: cluster}
