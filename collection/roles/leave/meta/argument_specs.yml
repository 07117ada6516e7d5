---
argument_specs:
  main:
    short_description: Let nodes leave a Proxmox VE cluster
    description:
      - A node that can be reached is separated over its own connection and can join a cluster at once. One that can't be
        reached must be off, as far as its cluster and its addresses show.
      - Then a member removes it from the cluster, and every member removes its leftovers, of which the first keeps a copy below
        C(/var/lib/sddc-pve/removed), the newest ten. In the end the remaining cluster is validated.
      - Everything is checked before the first node changes. What was interrupted in the middle is continued by the next run.
      - Runs on the whole group. Take the node out of the inventory afterwards, or C(sddc.pve.site) lets it join again.
    options:
      pve_leave_nodes:
        type: list
        elements: str
        default: []
        description: Names of the nodes that leave, one after the other. They need not be in the inventory any more.
      pve_leave_reachable:
        type: bool
        default: false
        description: Whether a node that can't be reached is an error, as for a rejoin.
      pve_leave_guests:
        type: list
        elements: int
        default: []
        description: >-
          IDs of the guests that may be on the nodes. They stay where they are; the cluster forgets their configuration, of
          which the copy is kept.
      pve_leave_ignore:
        type: list
        elements: str
        choices: [node-answers, replication, ceph-services, shared-storages, login-key]
        default: []
        description: >-
          Refusals to ignore, see M(sddc.pve.pve_cluster_member) and M(sddc.pve.pve_cluster_reset). Those that guard
          guests and quorum can't be ignored.
      pve_leave_timeout:
        type: int
        default: 180
        description: Seconds for the separation of a node, and for its removal.
      pve_ha_disarm:
        type: bool
        default: false
        description: >-
          Whether high availability may be disarmed while nodes leave (M(sddc.pve.pve_ha_disarm)). No guest is started elsewhere meanwhile. Without
          it, that is refused where high availability is active.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
      pve_validate_timeout:
        type: int
        default: 60
        description: Seconds that the remaining cluster may take to become healthy.
