---
pve_reinstate: []
pve_failover_guests: []
pve_ceph_repository: auto
pve_audit: required
