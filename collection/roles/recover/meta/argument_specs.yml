---
argument_specs:
  main:
    short_description: Recover a Proxmox VE cluster
    description:
      - Diagnoses a cluster and says what to do. Changes nothing without O(pve_recover=apply).
      - Runs on the whole group. Names the nodes that can't be reached, and checks the others anyway.
      - Diagnoses the cluster again after it has applied something, and fails if something is left that needs a person.
    options:
      pve_recover:
        type: str
        default: tell
        description:
          - V(diagnose) only shows the problems and their remedies. V(tell) is its former name.
          - V(apply) carries out the remedies that are safe. It finishes or undoes operations that were interrupted, gives nodes with an
            older corosync.conf the cluster's, reloads the configuration of corosync, starts services, removes nodes that never came
            up and whose corosync is stopped, takes a failed join with a duplicate node id
            out of corosync.conf, and creates missing certificates.
          - Any other value is treated as V(diagnose).
      pve_gone:
        type: list
        elements: str
        default: []
        description: >-
          Members that are gone for good, where the others have no quorum without them. With O(pve_recover=apply) they are taken out of
          the cluster, and nothing else is repaired. It is refused if one of them answers.
      pve_recover_timeout:
        type: int
        default: 180
        description: Seconds for the remedies of each node.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
