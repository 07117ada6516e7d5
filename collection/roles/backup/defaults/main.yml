---
pve_archive_dir: "."
pve_archive_temporary: false
pve_audit: required
