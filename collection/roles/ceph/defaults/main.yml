---
pve_ceph_osds: []
pve_ceph_drain: []
pve_ceph_replace: []
pve_ceph_destroy: ""
pve_ceph_repository: auto
pve_ceph_ignore: []
pve_ceph_timeout: 1800
pve_audit: required
