//! Describes the diagnoses of `recover` for the documentation.

use formats::check::Check;

/// Every diagnosis that [`super::diagnose`] can report.
pub const DIAGNOSES: &[Check] = &[
    Check::mandatory(
        "no-quorum",
        "At least one reachable member has quorum.",
        "Bring the missing nodes online. If all of them are running, repair the network or add a link with `links`. \
         See [No quorum](troubleshooting.md#no-quorum).",
        (),
    ),
    Check::mandatory(
        "forced-quorum",
        "Quorum was not forced with C(pvecm expected) while the missing nodes could have a quorum of their own.",
        "Bring the missing nodes online. If they are permanently lost, see [No quorum](troubleshooting.md#no-quorum).",
        (),
    ),
    Check::mandatory(
        "two-quorate-parts",
        "The cluster is not split into two partitions that both have quorum.",
        "Restart corosync on the node in the message, so that its partition gives up its quorum.",
        (),
    ),
    Check::mandatory(
        "cut-off",
        "A member whose corosync is running is connected to the quorate members.",
        "Repair the links and allow their UDP ports in both directions, or add a link with `links`. Also check that \
         `/etc/corosync/authkey` is the same as on the other members.",
        (),
    ),
    Check::mandatory(
        "unreachable",
        "The controller can reach every node in the inventory.",
        "Bring the node online, or restore SSH access from its console. If it is permanently lost, run \
         `remove` once the cluster has quorum.",
        (),
    ),
    Check::mandatory(
        "not-known",
        "Every reachable node reported all of its facts.",
        "Correct the errors in the message. If a command timed out, run `recover` again when the node is less busy.",
        (),
    ),
    Check::mandatory(
        "unknown-node",
        "Every node in corosync.conf that is not a working member is in the inventory.",
        "Bring the node online and add it to the inventory. If it is permanently lost, run `remove` once the \
         cluster has quorum.",
        (),
    ),
    Check::mandatory(
        "other-cluster",
        "No node is a member of a different cluster.",
        "Correct `cluster_name`, or remove the node from the inventory.",
        (),
    ),
    Check::mandatory(
        "separate-clusters",
        "The nodes do not form several clusters with the same name. C(check) and C(site) report this too.",
        "Keep the cluster that has the guests, dissolve the others with the command in the message, and run `site`. See \
         [Several clusters with the same name](troubleshooting.md#several-clusters-with-the-same-name).",
        (),
    ),
    Check::mandatory(
        "renamed",
        "Every member still has the name under which it joined.",
        "Restore the previous name with the commands in the message, and use that name in the inventory. To change a \
         member's name, run `rename` afterwards.",
        (),
    ),
    Check::mandatory(
        "removed",
        "No node that was removed from the cluster still has the cluster's configuration.",
        "Run `rejoin` to add the node again. If it has guests, run `remove` and then `site`, as the message shows.",
        (),
    ),
    Check::mandatory(
        "remnants",
        "No standalone node has leftovers from a cluster.",
        "If the message gives a command that moves guests, run that first. Then run `remove` or `rejoin` for \
         the node, or `reset` if no member is left.",
        (),
    ),
    Check::mandatory(
        "address-not-local",
        "Each of a member's links uses an address that is configured on it.",
        "Configure the address on the node, or move the link with `links`. In a single-node cluster without guests, \
         run `reset` and then `site`.",
        (),
    ),
    Check::mandatory(
        "broken-configuration",
        "Each member's corosync.conf can be parsed, and is valid. An invalid file is never copied to a node.",
        "Correct the file as the message describes. If it cannot be parsed, run the command in the message on a node \
         with an intact `/etc/corosync/corosync.conf`.",
        (),
    ),
    Check::mandatory(
        "authkey-differs",
        "Each member has a usable corosync key, of the same size as the key on most running members.",
        "Copy `/etc/corosync/authkey` from a member with an intact key, using the command in the message.",
        (),
    ),
    Check::mandatory(
        "service-down",
        "The cluster services are running on every member.",
        "Run `recover` with `pve_recover=apply`, which starts them. If `pve-cluster` cannot start, see \
         [/etc/pve is not mounted](troubleshooting.md#etcpve-is-not-mounted).",
        (),
    ),
    Check::mandatory(
        "older-configuration",
        "No member is excluded from the cluster by an outdated corosync.conf.",
        "Run `recover` with `pve_recover=apply`. If HA is active on the node, copy the current file to \
         `/etc/corosync/corosync.conf` yourself, and restart corosync.",
        (),
    ),
    Check::mandatory(
        "not-reloaded",
        "On every member, corosync is running with the current version of corosync.conf.",
        "Run `recover` with `pve_recover=apply`, or `corosync-cfgtool -R` on any member.",
        (),
    ),
    Check::mandatory(
        "newer-configuration",
        "No member's corosync is running with a newer configuration than the one in C(/etc/pve).",
        "If all members are running with it, run `recover` with `pve_recover=apply`, which copies it to `/etc/pve`. \
         Otherwise replace the node's local file with the command in the message.",
        (),
    ),
    Check::mandatory(
        "stale-addresses",
        "corosync is running with the link addresses in corosync.conf. It rejects a file in which an address was \
         edited.",
        "If all members are still connected, run `links`. Otherwise run `recover` with `pve_recover=apply`, which \
         restarts corosync on one member at a time. HA must be disarmed for that.",
        (),
    ),
    Check::mandatory(
        "corosync-only",
        "Every host that votes runs Proxmox VE. Any other host never receives a changed corosync.conf.",
        "Stop corosync on the host, and remove it with `remove`. It can then serve as a quorum device with `qdevice`.",
        (),
    ),
    Check::mandatory(
        "old-address",
        "Each member has the address that pmxcfs announces for it.",
        "Correct `/etc/hosts` on the node if necessary, then run `recover` with `pve_recover=apply`, which \
         restarts `pve-cluster`.",
        (),
    ),
    Check::mandatory(
        "unfinished-operation",
        "No node has an interrupted operation.",
        "Run `recover` with `pve_recover=apply`, which resumes it or rolls it back. If a member with active \
         HA would lose quorum, run `site` with `pve_ha_disarm=true` instead.",
        (),
    ),
    Check::mandatory(
        "half-member",
        "Every node in corosync.conf shares the cluster's C(/etc/pve). This is not the case after an unfinished join, \
         a reinstallation or a manual separation.",
        "If the node never came online, run `recover` with `pve_recover=apply` to remove it. Otherwise run \
         `reinstate`, `rejoin` or `remove`, as the message advises.",
        (),
    ),
    Check::mandatory(
        "duplicate-nodeid",
        "No two nodes in corosync.conf have the same node ID.",
        "If the cluster has lost quorum, run `recover` with `pve_recover=apply`, or follow the steps in the \
         message. Then run `rejoin` for the node that joined last.",
        (),
    ),
    Check::mandatory(
        "incomplete-member",
        "Every online member has a certificate.",
        "Run `recover` with `pve_recover=apply`, which creates it.",
        (),
    ),
];
