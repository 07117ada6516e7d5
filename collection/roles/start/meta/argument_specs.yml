---
argument_specs:
  main:
    short_description: Start the guests of a Proxmox VE cluster after a shutdown or a restore
    description:
      - Waits for the nodes of a Proxmox VE cluster, and starts the guests that a shutdown or a restore holds back.
      - It switches no machine on.
    options:
      pve_start_timeout:
        type: int
        default: 600
        description: Seconds to wait for the nodes to answer, again for quorum, and again for Ceph and the storages.
      pve_start_skip:
        type: raw
        default: []
        description: Ids of guests that stay off, separated by commas or in a list. Their HA resources get the state C(stopped).
      pve_validate_timeout:
        type: int
        default: 60
        description: Seconds that the cluster may take to become healthy.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
