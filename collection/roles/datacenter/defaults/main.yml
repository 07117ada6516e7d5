---
pve_migration_network: ""
pve_notification_mail: ""
pve_backup_storage: ""
pve_backup_schedule: "02:00"
pve_api_address: ""
pve_datacenter_ignore: []
pve_audit: required
