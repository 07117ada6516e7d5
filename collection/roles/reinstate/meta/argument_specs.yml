---
argument_specs:
  main:
    short_description: Return a reinstalled member to its Proxmox VE cluster
    description:
      - Rejoins reinstalled members to a Proxmox VE cluster under their previous node IDs and revokes their old keys.
      - The C(workload) entry point then restores their Ceph daemons and starts their guests. The playbook runs both entry points.
    options:
      pve_reinstate:
        type: list
        elements: str
        default: []
        description: The members that were reinstalled with the same names and addresses, as a list or separated by commas.
      pve_failover_guests: {declared_in: leave}
      pve_join_timeout: {declared_in: cluster}
      pve_ceph_repository: {declared_in: ceph}
      pve_audit: {declared_in: cluster}
