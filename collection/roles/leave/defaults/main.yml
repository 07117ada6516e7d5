---
pve_leave_nodes: []
pve_leave_reachable: false
pve_leave_migrate: false
pve_leave_guests: []
pve_failover_guests: []
pve_leave_ignore: []
pve_leave_timeout: 180
pve_maintenance_timeout: 3600
pve_qdevice_state: present
pve_qdevice_group: qnetd
pve_ha_disarm: false
pve_audit: required
pve_validate_timeout: 60
