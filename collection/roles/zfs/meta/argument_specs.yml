---
argument_specs:
  main:
    short_description: Set up a local ZFS pool and its storage on the nodes of a Proxmox VE cluster
    description:
      - Checks all nodes with M(sddc.pve.pve_zfs), and changes nothing if any of them refuses.
      - Then creates or imports the pool on each node that lacks it, and adds the nodes to the storage. An existing pool is not changed.
      - With O(pve_zfs_replace), replaces a disk with M(sddc.pve.pve_zfs_replace) instead.
    options:
      pve_zfs_pool:
        type: str
        default: tank
        description: The name of the pool on every node. V(rpool) selects the pool that the installer has created.
      pve_zfs_disks:
        type: raw
        default: []
        description: >-
          The empty disks for a new pool, as a mapping from node names to lists of paths in C(/dev/disk/by-id), or as a list in a node's host
          variables. A node without disks is included only if it already has the pool. Run the playbook with C(--check) to list the disks.
      pve_zfs_raid:
        type: str
        choices: [single, mirror, raid10, raidz, raidz2, raidz3]
        description: The RAID level of a new pool. Defaults to V(single) for one disk and V(mirror) for two, and is required for more.
      pve_zfs_ashift:
        type: int
        default: 12
        description: The sector size of a new pool as a power of two. It cannot be changed later.
      pve_zfs_storage:
        type: str
        description: The ID of the storage. Defaults to the pool's existing storage, or else to the name of the pool.
      pve_zfs_replace:
        type: str
        default: ""
        description: A disk to replace, as V(NODE:DISK), with the disk's name or number from C(zpool status). It may be in any pool of that node.
      pve_zfs_new_disk:
        type: str
        default: ""
        description: >-
          The empty disk that replaces it, by its path in C(/dev/disk/by-id). Defaults to the only empty disk that O(pve_zfs_disks) lists for
          the node, if the old disk is in O(pve_zfs_pool).
      pve_zfs_wait:
        type: bool
        default: true
        description: Whether to wait until the new disk is resilvered. Otherwise run the same command again afterwards.
      pve_zfs_timeout:
        type: int
        default: 300
        description: Timeout in seconds for creating a pool, for adding the storage, and for preparing a new disk.
      pve_audit: {declared_in: cluster}
