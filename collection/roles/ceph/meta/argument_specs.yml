---
argument_specs:
  main:
    short_description: Set up Ceph on the nodes of a Proxmox VE cluster
    description:
      - Checks all nodes, plans, and refuses before anything changes on any of them, with M(sddc.pve.pve_ceph_plan_info).
      - Then installs Ceph's packages, creates monitors, managers and metadata servers one after the other, OSDs on all nodes in parallel,
        pools and a CephFS, by M(sddc.pve.pve_ceph), and waits until the cluster is healthy.
      - Existing daemons, OSDs and pools are kept. No disk is wiped.
    options:
      pve_ceph_osds:
        type: raw
        default: []
        description:
          - Disks to use for OSDs, as a list for a host, or for the group as a mapping of each node's name to its list.
          - Each is a name below C(/dev/disk/by-id) or C(by-path), or a mapping of C(device) and any of C(class), C(db_device),
            C(db_size), C(encrypted) and C(osds), see M(sddc.pve.pve_ceph).
          - C(--check) shows the disks that could be used as such a mapping, ready to be copied into the group's variables.
      pve_ceph_network:
        type: str
        description: >-
          Network of monitors and clients, as in V(10.10.3.0/24). Default is the one in which the nodes reach each other. It can't be
          changed later.
      pve_ceph_cluster_network:
        type: str
        description: Network of the OSDs among themselves. Default is O(pve_ceph_network).
      pve_ceph_monitors:
        type: list
        elements: str
        description: Nodes with a monitor. Default is an odd number of nodes, five at most.
      pve_ceph_managers:
        type: list
        elements: str
        description: Nodes with a manager. Default is the nodes with a monitor.
      pve_ceph_metadata_servers:
        type: list
        elements: str
        description: Nodes with a metadata server. Default is two where there is O(pve_ceph_filesystem).
      pve_ceph_pools:
        type: list
        elements: raw
        description: >-
          Pools. Default is one, C(ceph-vm), where Ceph has no other. Each is a name, or a mapping of C(name) and any of C(size) (3),
          C(min_size) (2), C(autoscale) (V(on)), C(pg_num) (32), C(rule), C(target_ratio) and C(storage) (V(true)), see
          M(sddc.pve.pve_ceph). The values in brackets are those of a new pool: an existing pool keeps the settings that you leave out.
      pve_ceph_filesystem:
        type: str
        description: Name of a CephFS, for which Proxmox VE gets a storage.
      pve_ceph_drain:
        type: raw
        default: []
        description: >-
          Nodes that leave Ceph, separated by commas or in a list. Others get their monitors, managers and metadata servers first. Then
          their data moves, and their OSDs are destroyed. Take their disks out of O(pve_ceph_osds) afterwards, or the next run uses
          them again. Also single OSDs, as in V(osd.3), and nodes that are not in the cluster any more.
      pve_ceph_replace:
        type: raw
        default: []
        description: >-
          OSDs whose disks are replaced, by number or disk, separated by commas or in a list. The next disk that is named for the node in
          O(pve_ceph_osds) takes the place, in the same run or a later one.
      pve_ceph_destroy:
        type: str
        default: ""
        description: Id of the cluster's Ceph, as C(ceph fsid) prints it. Removes all of Ceph, B(with its data).
      pve_ceph_keys:
        type: str
        choices: [daemons, clients, clients-refreshed]
        description: >-
          A step in replacing the keys that Ceph calls insecure, see M(sddc.pve.pve_ceph_keys). The run then does nothing else.
          V(clients-refreshed) B(locks out each client that still has its old key).
      pve_ceph_repository:
        type: str
        choices: [auto, enterprise, no-subscription, test, manual]
        default: auto
        description: >-
          Where Ceph's packages come from. V(auto) is V(enterprise) on a node with a subscription, else V(no-subscription).
          V(manual) takes the sources that apt has.
      pve_ceph_version:
        type: str
        description: >-
          Release of Ceph, as in V(squid). Default is that of the nodes which have it, and what Proxmox VE chooses for the first ones. A
          node that is added never gets another one: Ceph has no way back from a newer release.
      pve_ceph_ignore:
        type: list
        elements: str
        choices: [ceph-nodes, ceph-reinstalled, ceph-networks, ceph-clocks, ceph-memory, ceph-hosts, ceph-short-pools,
                  ceph-staged-keys, ceph-encryption]
        default: []
        description: Checks that may fail, by id.
      pve_ceph_timeout:
        type: int
        default: 1800
        description: Seconds that one node may take for its packages, or for its OSDs. A step of O(pve_ceph_keys) has four times as many.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
