//! Describes the maintenance checks for the documentation.

use formats::check::Check;

/// Every check that can prevent a node from leaving or returning to service, including those whose ID only appears in a
/// hint.
pub const REFUSALS: &[Check] = &[
    Check::mandatory(
        "no-quorum",
        "The cluster has quorum.",
        "Run `recover` to find the cause. See [No quorum](troubleshooting.md#no-quorum).",
        (),
    ),
    Check::error(
        "quorum-forecast",
        "The other nodes keep quorum without this node.",
        "Follow the message, which has the remedy of the [forecast](survival.md). \
         Ignore this check only if the node stays powered on.",
        (),
    ),
    Check::error(
        "maintenance-forecast",
        "The other nodes keep quorum without this node and the nodes that are already in maintenance.",
        "Return the other nodes to service first.",
        (),
    ),
    Check::error(
        "ceph-forecast",
        "All Ceph data can still be read and written without this node.",
        "Repair Ceph, or wait until it has recovered. `ceph -s` shows what is missing.",
        (),
    ),
    Check::error(
        "zfs-forecast",
        "No guest would migrate to a ZFS pool that is degraded, damaged, resilvering or full. For an update or an \
         upgrade, the node's own pools must be healthy too.",
        "Repair the pool, or wait until it has resilvered. See [A pool is not healthy](zfs.md#a-pool-is-not-healthy).",
        (),
    ),
    Check::error(
        "tasks-running",
        "Backups, restores, replication and other tasks on the node finish in time, and Proxmox VE is not \
         restarting Ceph daemons.",
        "Run the playbook again later, or increase `pve_maintenance_timeout`.",
        (),
    ),
    Check::mandatory(
        "ha-disarmed",
        "HA is armed. While it is disarmed, it does not move guests.",
        "Run `ha-manager crm-command arm-ha`.",
        (),
    ),
    Check::mandatory(
        "guest-stays",
        "Every guest can either be moved or be shut down with your permission.",
        "Remove the [obstacle](maintenance.md#refusals) given in the message, or \
         list the guest in `pve_maintenance_shutdown`. If the message gives one of the IDs in this table, \
         you can ignore that ID instead.",
        (),
    ),
    Check::error(
        "memory-forecast",
        "The other nodes have enough memory for the guests.",
        "Shut down guests that you can do without.",
        (),
    ),
    Check::error(
        "space-forecast",
        "The target storage has enough free space for the guest's local disks.",
        "Free up space on that storage. Each disk counts with its full size, and 5% of the storage must stay \
         free.",
        (),
    ),
    Check::error(
        "processor-forecast",
        "No VM would migrate back to a CPU that lacks features of the one it ran on in the meantime.",
        "Give the VM a CPU type that all nodes support, such as `x86-64-v3`.",
        (),
    ),
    Check::error(
        "release-forecast",
        "No guest would migrate between two major releases of Proxmox VE, or to a node that would drop its unique ID.",
        "[Finish the upgrade](upgrade.md#two-releases-in-one-cluster) or the update first.",
        (),
    ),
    Check::error(
        "unknown-settings",
        "No guest has a setting or an HA rule that this version of the collection does not recognise.",
        "If the guest can migrate regardless, ignore this check.",
        (),
    ),
    Check::error(
        "pending-network",
        "The reboot of an update would not apply pending changes to the node's network or to the SDN.",
        "Apply or revert the changes in the web interface. `maintenance` and `shutdown` only warn about them, and `upgrade` reports them as `network-at-boot`.",
        (),
    ),
    Check::error(
        "guest-off",
        "When the node returns to service, every guest that was shut down for the maintenance starts again.",
        "Fix the cause and run the playbook again. If you ignore this check, the guests stay stopped.",
        (),
    ),
];
