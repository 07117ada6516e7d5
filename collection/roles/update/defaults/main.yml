---
pve_update_reboot: auto
pve_update_evacuate: always
pve_update_timeout: 3600
pve_update_boot_timeout: 900
pve_update_settle_timeout: 900
pve_validate_timeout: 60
pve_validate_stable_for: 6
pve_maintenance_shutdown: []
pve_maintenance_local_disks: false
pve_maintenance_return: true
pve_maintenance_ignore: []
pve_maintenance_timeout: 3600
pve_audit: required
