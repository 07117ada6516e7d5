---
argument_specs:
  main:
    short_description: Set up a local ZFS pool and its storage on the nodes of a Proxmox VE cluster
    description:
      - Checks all nodes with M(sddc.pve.pve_zfs), and changes nothing if any of them refuses.
      - Then creates or imports the pool on each node that lacks it, and adds the nodes to the storage. An existing pool is never changed.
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
      pve_zfs_timeout:
        type: int
        default: 300
        description: Timeout in seconds for creating a pool, and again for adding the storage.
      pve_audit: {declared_in: cluster}
