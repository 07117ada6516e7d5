---
argument_specs:
  main:
    short_description: Remove nodes from a Proxmox VE cluster
    description:
      - A reachable node is separated from the cluster over its own connection and can join a cluster again immediately. An unreachable node
        must be powered off. The role checks this as far as it can, using the cluster's state and the node's addresses.
      - A member then removes the node from the cluster, and every member removes the node's leftovers. The first member keeps a copy of
        them under C(/var/lib/sddc-pve/removed), where the ten newest copies are retained. Finally the remaining cluster is validated.
      - Each replicated guest gets another replica before it loses the one on a leaving node. The nodes are taken out of the storages, the
        jobs, the HA rules and the state of HA. If an even number of nodes remains and the inventory has a QNetd host, they get a quorum
        device.
      - All checks run before the first node is changed. If a run is interrupted, the next run resumes it.
      - Runs on the whole group. Remove the node from the inventory afterwards, otherwise C(sddc.pve.site) joins it to the cluster again.
    options:
      pve_leave_nodes:
        type: list
        elements: str
        default: []
        description: Names of the nodes to remove. They are removed one at a time, and do not have to be in the inventory.
      pve_leave_reachable:
        type: bool
        default: false
        description: Whether an unreachable node is an error, as it is for a rejoin.
      pve_leave_migrate:
        type: bool
        default: false
        description: >-
          Whether to migrate all guests and templates of a working node to the remaining nodes, including their local disks. Containers are
          restarted. Otherwise a node that has guests is refused.
      pve_leave_guests:
        type: list
        elements: int
        default: []
        description: >-
          IDs of the guests that are allowed to be on the nodes. The guests stay on their nodes. Their configuration is removed from the
          cluster, and a copy of it is kept.
      pve_failover_guests:
        type: list
        elements: str
        default: []
        description: >-
          IDs of replicated guests without HA whose node or disks were lost, as a list or separated by commas. Each is started on the node with
          its newest replica, and loses what it wrote after that replica. An entry such as V(105@node2) chooses the replica on that node,
          and accepts the shortcomings that the playbook reports for it.
      pve_leave_ignore:
        type: list
        elements: str
        choices: [node-answers, replication, ceph-services, shared-storages, login-key]
        default: []
        description: >-
          IDs of the refusals to ignore. See M(sddc.pve.pve_cluster_member) and M(sddc.pve.pve_cluster_reset). Refusals that protect guests
          or quorum cannot be ignored.
      pve_leave_timeout:
        type: int
        default: 180
        description: Timeout in seconds for separating a node, and for removing it.
      pve_maintenance_timeout: {declared_in: maintenance}
      pve_qdevice_state: {declared_in: qdevice}
      pve_qdevice_group: {declared_in: qdevice}
      pve_ha_disarm: {declared_in: cluster}
      pve_audit: {declared_in: cluster}
      pve_validate_timeout: {declared_in: cluster}
