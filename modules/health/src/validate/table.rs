//! The table of cluster checks, with the ID, condition, remedy and function of each. The Ceph and HA checks take
//! different inputs and have their own tables.

use formats::check::Check;
use formats::finding::Finding;

use super::{
    Subject, agreement, certificates, corosync, former_members, link_networks, members, services, system,
};

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The prerequisite for all other checks. If it fails, there is no cluster to inspect and no other check runs.
pub(super) const IN_CLUSTER: Check<CheckFn> = Check::error(
    "in-cluster",
    "The node is a member of the specified cluster.",
    "Correct `cluster_name` or the inventory, or join the node with `site`.",
    |subject| Finding::passed(format!("{:?}", subject.cluster.name)),
);

/// All checks, in the order of the report.
pub(super) const CHECKS: &[Check<CheckFn>] = &[
    IN_CLUSTER,
    Check::error(
        "quorate",
        "Both corosync and pmxcfs have quorum.",
        "Bring the missing nodes online, or repair their links. See [No quorum](troubleshooting.md#no-quorum).",
        corosync::quorate,
    ),
    Check::error(
        "quorum-majority",
        "The quorum was not forced by lowering the expected votes, as C(pvecm expected) does. A failure is only a \
         warning if the members that are online have a majority anyway, and without O(report_only).",
        "Bring the missing nodes online. See [A forced quorum](troubleshooting.md#a-forced-quorum).",
        corosync::quorum_majority,
    ),
    Check::error(
        "qdevice-votes",
        "If a quorum device is configured, it casts its vote, and this member's corosync-qdevice service is \
         connected to it and starts at boot.",
        "Start the QNetd host, open TCP port 5403 on it, and run `qdevice`.",
        corosync::qdevice_votes,
    ),
    Check::error(
        "members-complete",
        "The cluster consists of exactly the expected nodes, and all are online in corosync and pmxcfs. A member \
         that is known to be powered off causes only a warning.",
        "Power the missing nodes on, join them with `site`, or remove them with `remove`.",
        members::complete,
    ),
    Check::error(
        "config-current",
        "Corosync and pmxcfs have the same corosync.conf, and every member is running with it. The file is \
         valid for Proxmox VE and corosync, and cannot give two partitions quorum at the same time, as \
         C(two_node: 1) does with more than two nodes. The corosync key is neither missing nor too short.",
        "Run `recover`. If the file itself is wrong, correct `/etc/pve/corosync.conf` and increase \
         `config_version`.",
        corosync::config_current,
    ),
    Check::error(
        "links-connected",
        "Every link uses an address of this node and is connected to every other node.",
        "Check the cables, switches and firewalls. `corosync-cfgtool -n` shows the state of each link.",
        members::links_connected,
    ),
    Check::error(
        "link-networks",
        "No link connects two different networks that this node is in, as crossed links do. A failure is an error in a \
         report, and a warning otherwise. Two links in the same network are a warning, and routed links pass.",
        "Run `links` with the network of each link, as the message shows.",
        link_networks::link_networks,
    ),
    Check::error(
        "address-told",
        "The address that pmxcfs announces for this node is configured on it. Other nodes use that address \
         for API requests and migrations. A failure is an error in a report, and a warning otherwise.",
        "Correct `/etc/hosts` on the node, and run `recover` with `pve_recover=apply`.",
        members::announced_address,
    ),
    Check::error(
        "pmxcfs-writable",
        "A lock can be created and removed in C(/etc/pve/priv/lock).",
        "Restore quorum. If the cluster has quorum, restart `pve-cluster`.",
        system::pmxcfs_writable,
    ),
    Check::error(
        "certificates",
        "Every node has a certificate. This node's certificate matches its key, is signed by the cluster CA, \
         has not expired, and is served by its API. It is a warning if the certificate lacks the address that pmxcfs \
         announces, unless the node has a custom certificate.",
        "Run `trust`.",
        certificates::certificates,
    ),
    Check::error(
        "services-enabled",
        "The cluster services are running and start at boot.",
        "Start the service with `systemctl enable --now`. Its journal shows why it stopped.",
        system::services_enabled,
    ),
    Check::error(
        "guest-services",
        "C(pvescheduler) is running and starts at boot. So do C(pve-guests) on a node with guests, C(qmeventd) with \
         VMs, C(pve-firewall) if the firewall is enabled, and C(cron) if C(vzdump.cron) has \
         jobs. A failure is an error in a report, and a warning otherwise.",
        "Start the service with `systemctl enable --now`. If `pve-guests` has failed, move or shut down the guests, and \
         reboot the node. If a service is meant to be stopped, add `guest-services:NODE` to `pve_ignore_checks`.",
        services::guest_services,
    ),
    Check::error(
        "no-remnants",
        "There are no unfinished operations, and the node is in the node list of its own cluster.",
        "If a run was interrupted, repeat it. Otherwise run `recover`, which reports the leftovers and how \
         to remove them.",
        system::no_remnants,
    ),
    Check::warning(
        "no-former-members",
        "No files or authorised keys are left over from nodes that are no longer in the cluster.",
        "Move any guest configurations to a member, then run `remove` for the former node.",
        former_members::no_former_members,
    ),
    Check::warning(
        "root-keys-linked",
        "C(/root/.ssh/authorized_keys) is a symbolic link to the cluster's shared file.",
        "Run `trust`. If the link points to a different file, delete the link first.",
        former_members::root_keys_linked,
    ),
    Check::warning(
        "guests-released",
        "No shutdown, restore or reinstatement is holding back guests, scheduled jobs or HA, and no guest \
         failed to start afterwards.",
        "Run `start`.",
        system::guests_released,
    ),
    Check::error(
        "sdn-loaded",
        "The node has loaded the cluster's applied SDN configuration. A failure is only a warning if the node has \
         all its VNets, and without O(report_only).",
        "Reload the node's network with `pvesh set /nodes/NODE/network`.",
        system::sdn_loaded,
    ),
    Check::error(
        "time-synchronised",
        "The clock is synchronised.",
        "Install and start chrony, and configure a time server that the node can reach.",
        system::time_synchronised,
    ),
    Check::error(
        "clocks-agree",
        "The clock differs from those of the other members by less than 300 seconds. A definite difference \
         of 1 second or more is a warning. The APIs report their time in whole seconds.",
        "Configure the same time servers on all nodes, and restart chrony.",
        system::clocks_agree,
    ),
    Check::error(
        "replicated",
        "This node can read the test file that each member wrote to C(/etc/pve) during its check.",
        "Read `journalctl -u pve-cluster` on both nodes.",
        agreement::replicated,
    ),
    Check::error(
        "views-complete",
        "A view was supplied for every node.",
        "Run the module on every node first, and pass in each `view` that it returns.",
        agreement::views_complete,
    ),
    Check::error(
        "views-agree",
        "All views show the same configuration, members, addresses, CA, certificates and contents of \
         C(/etc/pve). Guest, HA and replication files are excluded because they can change at any time.",
        "Restart `pve-cluster` on the node that is out of date.",
        agreement::views_agree,
    ),
];
