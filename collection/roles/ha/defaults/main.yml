---
pve_ha_resources: []
pve_ha_rules: []
pve_ha_replicate: false
pve_ha_replication_schedule: "*/15"
pve_ha_ignore: []
pve_ha_timeout: 300
pve_audit: required
