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
      pve_ceph_repository:
        type: str
        choices: [auto, enterprise, no-subscription, test, manual]
        default: auto
        description: Repository for the Ceph packages, as in the P(sddc.pve.ceph#role) role.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required), a node is not changed if its audit log cannot be written, for example because the disk is full. With
          V(best_effort), the change is made anyway and a warning is shown.
