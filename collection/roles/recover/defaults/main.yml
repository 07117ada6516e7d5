---
pve_recover: diagnose
pve_gone: []
pve_recover_timeout: 180
pve_audit: required
