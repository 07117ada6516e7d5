---
argument_specs:
  main:
    short_description: Recover a Proxmox VE cluster
    description:
      - Diagnoses a cluster and reports what to do. Changes nothing unless O(pve_recover=apply) is set.
      - Runs on the whole group. Reports unreachable nodes and still checks the other nodes.
      - After applying remedies, diagnoses the cluster again and fails if any remaining problem requires manual repair.
    options:
      pve_recover:
        type: str
        choices: [diagnose, apply, tell]
        default: diagnose
        description:
          - V(diagnose), formerly V(tell), only shows the problems and their remedies. V(apply) also applies the remedies that are safe.
          - V(apply) resumes or rolls back interrupted operations, copies the cluster's corosync.conf
            to nodes that have an older one, reloads the corosync configuration, starts services, removes nodes that never came up and whose
            corosync is stopped, removes duplicate node IDs left in corosync.conf by failed joins, and creates missing certificates.
      pve_gone:
        type: list
        elements: str
        default: []
        description:
          - Members that are permanently lost, as a list or separated by commas.
          - For the C(recover) role, these are the members without which the remaining members have no quorum. With C(pve_recover=apply),
            they are removed from the cluster and nothing else is repaired. The removal is refused if any of them responds.
          - For the C(restore) role, these are the members in the archive that will not be restored.
      pve_recover_timeout:
        type: int
        default: 180
        description: Timeout in seconds for applying the remedies on one node.
      pve_audit: {declared_in: cluster}
