---
argument_specs:
  main:
    short_description: Set up Ceph on the nodes of a Proxmox VE cluster
    description:
      - Checks all nodes and makes a plan with M(sddc.pve.pve_ceph_plan_info). If a check fails, the role stops before changing any node.
      - Then uses M(sddc.pve.pve_ceph) to install the Ceph packages, create monitors, managers and metadata servers one node at a time,
        create OSDs on all nodes in parallel, and create pools and a CephFS. Finally waits until the cluster is healthy.
      - Existing daemons, OSDs and pools are kept. Disks are never wiped.
    options:
      pve_ceph_osds:
        type: raw
        default: []
        description:
          - Disks to use as OSDs. As a host variable this is a list. As a group variable it is a mapping from each node name to its list.
          - Each disk is either a name under C(/dev/disk/by-id) or C(by-path), or a mapping with C(device) and optionally C(class),
            C(db_device), C(db_size), C(encrypted) and C(osds). See M(sddc.pve.pve_ceph).
          - C(--check) shows the available disks as a mapping keyed by node name, ready to be copied into the group variables.
      pve_ceph_network:
        type: str
        description: >-
          Network for monitors and clients, for example V(10.10.3.0/24). Defaults to the network over which the nodes reach each other. It
          cannot be changed later.
      pve_ceph_cluster_network:
        type: str
        description: Network for traffic between OSDs. Defaults to O(pve_ceph_network).
      pve_ceph_monitors:
        type: list
        elements: str
        description: Nodes that run a monitor. By default an odd number of nodes is chosen, at most five.
      pve_ceph_managers:
        type: list
        elements: str
        description: Nodes that run a manager. Defaults to the nodes that run a monitor.
      pve_ceph_metadata_servers:
        type: list
        elements: str
        description: Nodes that run a metadata server. By default two nodes are chosen if O(pve_ceph_filesystem) is set.
      pve_ceph_pools:
        type: list
        elements: raw
        description: >-
          The pools to create. Defaults to a single pool, C(ceph-vm), if Ceph has no other pool. Each entry is either a name, or a mapping
          with C(name) and optionally C(size) (3), C(min_size) (2), C(autoscale) (V(on)), C(pg_num) (32), C(rule), C(target_ratio) and
          C(storage) (V(true)). See M(sddc.pve.pve_ceph). The values in brackets are the defaults for a new pool. An existing pool keeps the
          settings that you omit.
      pve_ceph_filesystem:
        type: str
        description: Name of a CephFS to create and add to Proxmox VE as a storage.
      pve_ceph_drain:
        type: raw
        default: []
        description: >-
          Nodes to remove from Ceph, as a list or separated by commas. Other nodes first take over their monitors, managers and metadata
          servers. Then their data is moved and B(their OSDs are destroyed). Afterwards remove their disks from O(pve_ceph_osds), otherwise
          the next run uses them again. You can also specify individual OSDs, such as V(osd.3), and nodes that are no longer in the cluster.
      pve_ceph_replace:
        type: raw
        default: []
        description: >-
          OSDs whose disks are to be replaced, specified by number or by disk, as a list or separated by commas. The next disk that is
          listed for the node in O(pve_ceph_osds) becomes the replacement, in the same run or a later one.
      pve_ceph_destroy:
        type: str
        default: ""
        description: ID of the Ceph cluster, as printed by C(ceph fsid). Setting it removes Ceph completely, B(including all its data).
      pve_ceph_keys:
        type: str
        choices: [daemons, clients, clients-refreshed]
        description: >-
          The step to run when replacing the keys that Ceph reports as insecure. If this is set, the role
          does nothing else. V(clients-refreshed) B(locks out every client that still uses its old key).
      pve_ceph_repository:
        type: str
        choices: [auto, enterprise, no-subscription, test, manual]
        default: auto
        description: >-
          Repository for the Ceph packages. V(auto) selects V(enterprise) on a node with a subscription and V(no-subscription) otherwise,
          but V(manual) if C(ceph.sources) names a mirror. V(manual) uses the apt sources that are already configured.
      pve_ceph_version:
        type: str
        description: >-
          Ceph release, for example V(squid). Defaults to the release on the nodes that already have Ceph, or to the release that Proxmox VE
          chooses if no node has it. A node that is added later never gets a different release, because Ceph cannot be downgraded.
      pve_ceph_ignore:
        type: list
        elements: str
        choices: [ceph-nodes, ceph-reinstalled, ceph-networks, ceph-clocks, ceph-memory, ceph-hosts, ceph-short-pools,
                  ceph-successors, ceph-staged-keys, ceph-encryption]
        default: []
        description: IDs of the checks that are allowed to fail.
      pve_ceph_timeout:
        type: int
        default: 1800
        description: >-
          Timeout in seconds for installing the packages on one node, and for creating its OSDs. The timeout for a step of O(pve_ceph_keys)
          is four times as long.
      pve_audit: {declared_in: cluster}
