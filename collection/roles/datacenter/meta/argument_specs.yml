---
argument_specs:
  main:
    short_description: Configure the migration network, mail notifications, nightly backup and API address of a Proxmox VE cluster
    description:
      - Checks all nodes first with M(sddc.pve.pve_datacenter). If a setting would not work, the role stops before changing anything.
      - Settings that you do not specify are left unchanged. The value V(absent) removes a setting.
    options:
      pve_migration_network:
        type: str
        default: ""
        description: Network over which guests are migrated, for example V(10.10.2.0/24). Every node must have exactly one address in it.
      pve_notification_mail:
        type: raw
        default: ""
        description:
          - Addresses that receive Proxmox VE's own notifications, such as those about backups, replication and fencing.
          - The mail is sent through C(pve_monitoring_smarthost), using C(pve_monitoring_sender), C(pve_monitoring_login) and
            C(pve_monitoring_password) from the C(sddc.pve.monitoring) role. If no smarthost is set, each node uses its local mail service.
          - Each node sends one test message when it is first configured and whenever these settings change.
      pve_monitoring_smarthost: &mail
        type: str
        description: As in the P(sddc.pve.monitoring#role) role, for O(pve_notification_mail). Defaults to the monitoring host's value.
      pve_monitoring_sender: *mail
      pve_monitoring_login: *mail
      pve_monitoring_password:
        type: str
        no_log: true
        description: The password for O(pve_monitoring_login). Defaults to the monitoring host's value.
      pve_backup_storage:
        type: str
        default: ""
        description: Storage to which all guests are backed up. It must exist and accept backups on every node.
      pve_backup_schedule:
        type: str
        default: "02:00"
        description: Schedule of the backup job, for example V(sat 21:30). It must be quoted in YAML.
      pve_backup_keep:
        type: str
        description:
          - Which backups of each guest are kept, for example V(keep-last=3,keep-monthly=6) or V(keep-all=1).
            B(The job deletes all other backups.)
          - A new job defaults to V(keep-daily=7,keep-weekly=4). This variable is required if the storage already holds backups, is used by
            another job, or has its own retention setting.
      pve_api_address:
        type: str
        default: ""
        description:
          - An unused IPv4 address that keepalived assigns to a working member, so that the API stays reachable at one address.
          - It must be in a network that all nodes share, but not in the migration network or a Ceph network. Run the role again after nodes
            have joined.
      pve_datacenter_ignore:
        type: list
        elements: str
        choices: [migration-network, mail-server, backup-schedule, backup-storage, backup-shared, address-ceph, address-certificate]
        default: []
        description: IDs of the checks that are allowed to fail.
      pve_audit: {declared_in: cluster}
