---
argument_specs:
  main:
    short_description: Take a Proxmox VE node out of service, or back
    description:
      - Moves all running guests off a node, so that it can be switched off, and brings them back afterwards, by
        M(sddc.pve.pve_maintenance).
      - Runs on the whole group, since every node may have guests of the one that comes back.
    options:
      pve_maintenance:
        type: str
        default: ""
        description: Name of the node.
      pve_maintenance_state:
        type: str
        choices: [present, absent]
        default: present
        description: V(present) takes the node out of service, V(absent) brings it back.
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
          Whether guests that migrated are moved back with O(pve_maintenance_state=absent). High availability brings its own back in any
          case.
      pve_maintenance_ignore:
        type: list
        elements: str
        choices:
          [quorum-forecast, maintenance-forecast, ceph-forecast, memory-forecast, release-forecast, space-forecast, processor-forecast,
           unknown-settings, tasks-running, guest-off]
        default: []
        description: >-
          Refusals to ignore. V(quorum-forecast) refuses where the others would have no quorum without the node,
          V(maintenance-forecast) where they would have none without it and those that are out of service already,
          V(ceph-forecast) where Ceph would have data that can't be read or written,
          V(memory-forecast) where the other nodes lack memory for the guests,
          V(space-forecast) where their disks would fill a storage,
          V(processor-forecast) where a VM with the processor type C(host) would come back to a lesser processor,
          V(unknown-settings) where a guest has a setting or rule that the collection does not know,
          V(release-forecast) where guests would move between two major releases, in the middle of an upgrade.
          With V(tasks-running) backups are not waited for, and with V(guest-off) a guest that does not start again is left off.
      pve_maintenance_timeout:
        type: int
        default: 3600
        description: >-
          Seconds to wait for a node's backups and other tasks, and for a migration that makes no progress.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
