---
pve_zfs_pool: tank
pve_zfs_disks: []
pve_zfs_ashift: 12
pve_zfs_replace: ""
pve_zfs_new_disk: ""
pve_zfs_wait: true
pve_zfs_timeout: 300
pve_audit: required
