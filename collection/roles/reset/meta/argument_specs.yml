---
argument_specs:
  main:
    short_description: Take a Proxmox VE cluster apart
    description:
      - Separates every node of the group from the cluster and leaves nodes that can create or join one at once, under the
        same names and addresses. Guests, storages and users stay.
      - Every node is checked before the first one changes. A node with guests that are not named, or with high
        availability active, stops the whole reset.
      - Runs on the whole group. With C(--limit) only those nodes leave, one after the other, as in the role C(sddc.pve.leave),
        and the members that stay remove them from the cluster.
      - What was interrupted in the middle is continued by the next run.
    options:
      pve_reset_confirm:
        type: str
        required: true
        description: Name of the cluster that is taken apart. Anything else is refused.
      pve_reset_guests:
        type: list
        elements: int
        default: []
        description: IDs of the guests that may be on the nodes. They stay where they are and keep running.
      pve_reset_ignore:
        type: list
        elements: str
        choices: [ceph-services]
        default: []
        description: >-
          Refusals to ignore. V(ceph-services) refuses where a node has daemons of Ceph, which need the cluster's files.
      pve_reset_timeout:
        type: int
        default: 180
        description: Seconds for the reset of a node.
      pve_ha_disarm:
        type: bool
        default: false
        description: >-
          Whether high availability may be disarmed while the cluster is taken apart (M(sddc.pve.pve_ha_disarm)). No guest is started
          elsewhere meanwhile. Without it, that is refused where high availability is active.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) high availability is not disarmed on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is disarmed anyway, with a warning.
