---
argument_specs:
  main:
    short_description: Dissolve a Proxmox VE cluster
    description:
      - Separates every node in the group from the cluster. The nodes keep their names and addresses and can create or join a cluster
        immediately. Guests, storages and users are kept.
      - Every node is checked before the first one is changed. The whole reset is refused if any node has guests that you have not listed,
        or if HA is active on any node.
      - Runs on the whole group. With C(--limit), only the selected nodes leave, one at a time as in the C(sddc.pve.leave) role, and the
        remaining members remove them from the cluster.
      - If a run is interrupted, the next run resumes it.
    options:
      pve_reset_confirm:
        type: str
        required: true
        description: Name of the cluster to dissolve, as a confirmation. Any other value is refused.
      pve_reset_guests:
        type: list
        elements: int
        default: []
        description: IDs of the guests that are allowed to be on the nodes. The guests stay on their nodes and keep running.
      pve_reset_ignore:
        type: list
        elements: str
        choices: [ceph-services]
        default: []
        description: >-
          IDs of the refusals to ignore. V(ceph-services) is reported if a node has Ceph daemons, because they depend on the cluster's
          files.
      pve_reset_timeout:
        type: int
        default: 180
        description: Timeout in seconds for resetting one node.
      pve_ha_disarm: {declared_in: cluster}
      pve_audit: {declared_in: cluster}
