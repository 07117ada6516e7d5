---
pve_network_undo_after: 45
pve_links_timeout: 300
pve_probe: true
pve_audit: required
pve_validate_timeout: 60
