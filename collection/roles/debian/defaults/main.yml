---
pve_mirror: http://download.proxmox.com/debian
pve_convert: []
pve_debian_ignore: []
pve_debian_timeout: 3600
pve_debian_undo_after: 300
pve_install_boot_timeout: 900
pve_networks: []
pve_bridges: [vmbr0]
pve_audit: required
