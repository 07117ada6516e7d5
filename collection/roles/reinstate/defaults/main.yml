---
pve_reinstate: []
pve_failover_guests: []
pve_join_timeout: 180
pve_ceph_repository: auto
pve_audit: required
