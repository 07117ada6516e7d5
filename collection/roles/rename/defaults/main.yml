---
pve_audit: required
pve_validate_timeout: 60
