//! The table of checks: ids, what each makes sure of, and which function looks. Those of Ceph and of high availability have
//! other subjects, and tables of their own.

use formats::check::Check;
use formats::finding::Finding;

use super::{Subject, agreement, certificates, corosync, former, members, system};

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// Where it fails there is no subject, and no other check runs.
pub(super) const IN_CLUSTER: Check<Look> =
    Check::error("in-cluster", "The node is in the cluster of that name.", |subject| {
        Finding::passed(format!("{:?}", subject.cluster.name))
    });

/// All checks, in the order of the report.
pub(super) const CHECKS: &[Check<Look>] = &[
    IN_CLUSTER,
    Check::error("quorate", "corosync and pmxcfs both have quorum.", corosync::quorate),
    Check::error(
        "qdevice-votes",
        "A quorum device that is configured casts its vote, by this member's corosync-qdevice too, which starts at \
         boot.",
        corosync::qdevice_votes,
    ),
    Check::error(
        "members-complete",
        "The cluster lists exactly the expected nodes, and all are online for corosync and pmxcfs; a member that is \
         known to be off is a warning.",
        members::complete,
    ),
    Check::error(
        "config-current",
        "corosync has the corosync.conf that pmxcfs has, and that of every member runs with it. Proxmox VE reads it, corosync starts \
         with it, and it gives no part of the cluster quorum beside another, as C(two_node: 1) does with more than two nodes.",
        corosync::config_current,
    ),
    Check::error(
        "links-connected",
        "Every link is on an address of this node, and connected to every other node.",
        members::links_connected,
    ),
    Check::warning(
        "address-told",
        "The address that pmxcfs announces for this node is one of its addresses: their APIs and migrations go there.",
        members::announced_address,
    ),
    Check::error(
        "pmxcfs-writable",
        "A lock can be made and removed below C(/etc/pve/priv/lock).",
        system::pmxcfs_writable,
    ),
    Check::error(
        "certificates",
        "Every node has its certificate; this node's matches its key, is signed by the cluster's authority, has not \
         expired, and is the one that its API shows.",
        certificates::certificates,
    ),
    Check::error(
        "services-enabled",
        "The services of a member run and start at boot.",
        system::services_enabled,
    ),
    Check::error(
        "no-remnants",
        "No operation is left unfinished, and the node is in its own cluster's list.",
        system::no_remnants,
    ),
    Check::warning(
        "no-former-members",
        "No files and no authorised keys are left of nodes that the cluster does not list.",
        former::no_former_members,
    ),
    Check::warning(
        "root-keys-linked",
        "C(/root/.ssh/authorized_keys) is a link to the cluster's file.",
        former::root_keys_linked,
    ),
    Check::warning(
        "guests-released",
        "No shutdown, restore or reinstatement holds guests, scheduled jobs or HA back, and no guest failed to start after one.",
        system::guests_released,
    ),
    Check::warning(
        "sdn-loaded",
        "The node has loaded the SDN configuration that is applied in the cluster.",
        system::sdn_loaded,
    ),
    Check::error("time-synchronised", "The clock is synchronised.", system::time_synchronised),
    Check::error(
        "clocks-agree",
        "The clock is less than 300 seconds from those of other members; what is certainly 1 second and more is a \
         warning (their APIs' dates have whole seconds).",
        system::clocks_agree,
    ),
    Check::error(
        "replicated",
        "What each member wrote below C(/etc/pve) when it was checked is read on this one.",
        agreement::replicated,
    ),
    Check::error("views-complete", "There is a view of every node.", agreement::views_complete),
    Check::error(
        "views-agree",
        "All views show the same: configuration, members, addresses, certificate authority, certificates \
         and content of C(/etc/pve), without guests and high availability, which change at any time.",
        agreement::views_agree,
    ),
];
