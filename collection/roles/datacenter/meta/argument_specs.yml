---
argument_specs:
  main:
    short_description: Set the migration network, the mail, the nightly backup and the API's address of a Proxmox VE cluster
    description:
      - Checks on all nodes first, and refuses before anything changes where a setting would not work, with M(sddc.pve.pve_datacenter).
      - What is not named stays as it is. V(absent) removes a setting.
    options:
      pve_migration_network:
        type: str
        default: ""
        description: Network over which guests move, as in V(10.10.2.0/24). Every node needs exactly one address in it.
      pve_notification_mail:
        type: raw
        default: ""
        description:
          - Addresses that get Proxmox VE's own mail, as of backups, replication and fencing.
          - It goes by C(pve_monitoring_smarthost), with C(pve_monitoring_sender), C(pve_monitoring_login) and C(pve_monitoring_password)
            of the role C(sddc.pve.monitoring). Without a server it goes by each node's own mail service.
          - Each node sends one test message when it is new, and whenever these settings change.
      pve_backup_storage:
        type: str
        default: ""
        description: Storage to which all guests are backed up. It must exist and take backups on every node.
      pve_backup_schedule:
        type: str
        default: "02:00"
        description: When, as in V(sat 21:30). In YAML it needs quotes.
      pve_backup_keep:
        type: str
        description:
          - Which backups of each guest are kept, as in V(keep-last=3,keep-monthly=6) or V(keep-all=1). B(The job deletes the others.)
          - A new job has V(keep-daily=7,keep-weekly=4). Required if the storage has backups, another job or a retention of its own.
      pve_api_address:
        type: str
        default: ""
        description:
          - A free IPv4 address at which a living member's API answers, by keepalived, see M(sddc.pve.pve_api_address).
          - It must be in a network of all nodes, and outside of those for migration and Ceph. Run this again when nodes have joined.
      pve_datacenter_ignore:
        type: list
        elements: str
        choices: [migration-network, mail-server, backup-schedule, backup-storage, backup-shared, address-ceph, address-certificate]
        default: []
        description: Checks that may fail, by id.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
