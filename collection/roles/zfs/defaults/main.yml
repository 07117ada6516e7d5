---
pve_zfs_pool: tank
pve_zfs_disks: []
pve_zfs_ashift: 12
pve_zfs_timeout: 300
pve_audit: required
