---
pve_links_timeout: 300
pve_probe: true
pve_probe_count: 20
pve_probe_latency_limit: 10
pve_probe_loss_limit: 10
pve_probe_ignore: []
pve_audit: required
pve_validate_timeout: 60
