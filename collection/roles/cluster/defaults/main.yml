---
pve_join_method: brokered
pve_join_with_guests: []
pve_join_token_ttl: 3600
pve_join_ssh_user: root
pve_join_ssh_key: /etc/sddc-pve/admin/key
pve_bridges: [vmbr0]
pve_ports: [22, 8006]
pve_preflight_ignore: []
pve_audit: required
pve_preflight_skip: []
pve_probe: true
pve_probe_count: 20
pve_probe_latency_limit: 10
pve_probe_loss_limit: 10
pve_probe_ignore: []
pve_probe_lifetime: 300
pve_create_timeout: 120
pve_join_timeout: 180
pve_ha_disarm: false
pve_trust: true
pve_trust_renew_days: 30
pve_trust_timeout: 120
pve_validate_timeout: 60
pve_validate_stable_for: 6
# Set by site.yml. If true, the node_prepare role sets up missing prerequisites once the nodes have passed their checks.
__pve_is_preparing: false
