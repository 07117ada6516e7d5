//! The table of preflight checks: the ID, condition, remedy and function of each check.

use formats::check::Check;
use formats::finding::Finding;

use super::{
    Context, access, clock, cluster, filter, identity, links, machine, membership, network, outcome, system,
};

type CheckFn = fn(&Context<'_>) -> anyhow::Result<Finding>;

/// All checks, in the order in which they are reported.
pub(super) const CHECKS: &[Check<CheckFn>] = &[
    Check::error(
        "running-as-root",
        "The module runs as root.",
        "Log in as root, or set `ansible_become=true`.",
        system::running_as_root,
    ),
    Check::error(
        "pve-installed",
        "Proxmox VE is installed.",
        "Install Proxmox VE, or remove the host from the inventory group.",
        system::pve_installed,
    ),
    Check::error(
        "pve-version-supported",
        "The Proxmox VE version is 7, 8 or 9. A minor release after 9.3 only causes a warning.",
        "Install Proxmox VE 9. For a [newer release](versions.md#newer-releases), update the collection.",
        system::pve_version_supported,
    ),
    Check::error(
        "packages-installed",
        "The packages listed in O(packages) are installed.",
        "Run `site`, which installs them.",
        system::packages_installed,
    ),
    Check::error(
        "files-current",
        "The files that the caller requires have the expected content.",
        "Run `site`, which writes them.",
        system::files_current,
    ),
    Check::error(
        "pmxcfs-running",
        "The cluster file system is mounted on C(/etc/pve).",
        "Read `journalctl -u pve-cluster`, then restart `pve-cluster`.",
        system::pmxcfs_running,
    ),
    Check::error(
        "disks-writable",
        "No file system that Proxmox VE writes to is mounted read-only.",
        "Find the cause in `dmesg`, repair the file system, and remount it read-write.",
        machine::disks_writable,
    ),
    Check::error(
        "disk-space",
        "At least 100 MiB are free for the database and the logs. Less than 1 GiB is a warning.",
        "Free up disk space.",
        machine::disk_space,
    ),
    Check::error(
        "no-pending-upgrade",
        "All packages are fully configured. Repositories for a newer Debian release than the installed one \
         are a warning.",
        "Run `dpkg --configure -a`, then `apt-get -f install`. Finish any upgrade that is in progress.",
        machine::no_pending_upgrade,
    ),
    Check::warning(
        "apt-usable",
        "All APT sources are well-formed, and no two of them conflict.",
        "Correct the entry in `/etc/apt` that is given in the message.",
        machine::apt_usable,
    ),
    Check::info(
        "repositories",
        "A Proxmox VE package repository is enabled.",
        "Add the enterprise or the no-subscription repository. Use the same one on all nodes.",
        machine::repository_configured,
    ),
    Check::warning(
        "subscription",
        "The node has a subscription if its repositories require one.",
        "Enter the subscription key, or run `site` with `pve_repository=no-subscription`.",
        machine::subscription,
    ),
    Check::error(
        "time-synchronised",
        "The clock is synchronised by chrony, timesyncd or another service that reports to the kernel.",
        "Install and start chrony, and configure a time server that the node can reach.",
        system::time_synchronised,
    ),
    Check::warning(
        "time-source-reachable",
        "The time source that chrony uses is reachable.",
        "Configure a reachable server in `/etc/chrony`, and allow UDP port 123 to it.",
        clock::time_source_reachable,
    ),
    Check::error(
        "clock-agrees",
        "The clock differs from those of the other nodes by less than 300 seconds, the tolerance for login \
         tickets. A definite difference of 1 second or more is a warning. The APIs report their time in \
         whole seconds.",
        "Configure the same time servers on all nodes, and restart chrony.",
        clock::clock_matches_peers,
    ),
    Check::error(
        "cluster-name-valid",
        "The cluster name is valid in Proxmox VE.",
        "Set `cluster_name` to a name of at most 15 letters, digits and hyphens.",
        cluster::cluster_name_valid,
    ),
    Check::error(
        "inventory-consistent",
        "Node names, node IDs and addresses are unique, and all nodes have the same links.",
        "Correct the inventory.",
        cluster::inventory_consistent,
    ),
    Check::error(
        "node-name-matches",
        "The node's host name matches its name in the inventory.",
        "Change the inventory or the host name. To rename a member, run `rename`.",
        network::node_name_matches,
    ),
    Check::error(
        "hostname-kept",
        "The host name will be the same after a reboot.",
        "Set the correct name with `hostnamectl set-hostname`.",
        identity::hostname_persists,
    ),
    Check::warning(
        "hosts-kept",
        "At boot, cloud-init neither rewrites C(/etc/hosts) nor renames the node (C(manage_etc_hosts), \
         C(preserve_hostname)).",
        "Set `manage_etc_hosts: false` and `preserve_hostname: true` in the cloud-init configuration, or \
         disable cloud-init.",
        identity::hosts_file_persists,
    ),
    Check::error(
        "local-directory-own",
        "C(/etc/pve/local) points to the directory for the node's current name, not for a previous one.",
        "Restart `pve-cluster`, run `pvecm updatecerts --force`, and move any files that remain under the \
         old name.",
        identity::local_directory_matches_name,
    ),
    Check::error(
        "machine-id-unique",
        "No other node has the same C(/etc/machine-id), which happens when a disk is cloned.",
        "Generate a new machine ID and new SSH host keys on the clone, and reboot it.",
        identity::machine_id_unique,
    ),
    Check::error(
        "addresses-unique",
        "No other node has this node's name or one of its addresses.",
        "Give each node a unique name and unique addresses.",
        identity::addresses_unique,
    ),
    Check::error(
        "own-name-resolves",
        "The node's name resolves to one of its own addresses, and not to a loopback address such as \
         127.0.1.1.",
        "Add the node's address and name to `/etc/hosts`, and remove the name from the line for 127.0.1.1.",
        network::own_name_resolves,
    ),
    Check::error(
        "address-current",
        "Both pmxcfs and corosync.conf use the member's current address. A certificate that lacks this \
         address is a warning.",
        "Restore the node's previous address, or run the commands in the message to announce the new one.",
        identity::address_current,
    ),
    Check::error(
        "names-resolve",
        "The address of every node resolves on this node. A node name that does not resolve to that address \
         is only a warning, because Proxmox VE joins and migrates by address.",
        "Add all nodes to `/etc/hosts`, as `site` does.",
        network::names_resolve,
    ),
    Check::warning(
        "known-hosts-agree",
        "No known_hosts file contains an SSH host key for a node that differs from the node's actual key.",
        "Find out why the key changed, then run `trust`. On a standalone node, use `ssh-keygen -R`.",
        identity::known_hosts_match,
    ),
    Check::error(
        "sshd-lets-root-in",
        "Root can log in with an SSH key. A failure is only a warning if the join method does not use SSH logins.",
        "Set `PermitRootLogin prohibit-password`, add root to any `AllowUsers`, and leave \
         `AuthorizedKeysFile` at its default.",
        access::sshd_allows_root_login,
    ),
    Check::error(
        "root-keys-kept",
        "Root's authorised keys on this node still work after the join. In a cluster, sshd reads \
         C(/etc/pve/priv/authorized_keys) first, so none of the keys may be restricted to a forced command \
         in that file.",
        "Remove the line given in the message, or log in with another key.",
        access::root_keys_stay_valid,
    ),
    Check::error(
        "api-open-to-nodes",
        "C(/etc/default/pveproxy) allows all nodes, including this one, to use this node's API.",
        "Remove `LISTEN_IP`, allow all nodes in that file, and restart `pveproxy`.",
        access::api_open_to_nodes,
    ),
    Check::error(
        "bridge-up",
        "The bridges exist and are up.",
        "Correct `/etc/network/interfaces` and run `ifreload -a`, or list your bridges in `pve_bridges`.",
        network::bridge_up,
    ),
    Check::error(
        "links-local",
        "Each link address is configured on one of the node's interfaces. C(pvecm create) accepts other \
         addresses too, but the resulting cluster is unreachable.",
        "Configure the address on the node, or correct the link in the inventory.",
        network::links_local,
    ),
    Check::error(
        "link-interfaces",
        "The link interfaces are up. Two links on the same interface are a warning.",
        "Bring the interface up, and use a separate interface for each link.",
        links::link_interfaces,
    ),
    Check::warning(
        "link-addresses",
        "Each link has exactly one address on this node, on one interface.",
        "Give the node only one address in each link's network.",
        links::link_addresses,
    ),
    Check::error(
        "link-networks",
        "On each link, all nodes are in the same network, and no two links share a network. A failure is only a \
         warning, unless the links of a new node are crossed with those of all other nodes, or two links of a new \
         cluster share a network.",
        "Use a separate, unrouted network for each link.",
        links::link_networks,
    ),
    Check::warning(
        "link-mtu",
        "All nodes use the same MTU on each link.",
        "Set the same MTU on all interfaces in a network.",
        links::link_mtu,
    ),
    Check::warning(
        "bonds-suit",
        "Bonds that carry links use a mode that is suitable for corosync, and LACP bonds use the fast rate.",
        "Use active-backup, or LACP with the fast rate on both ends.",
        links::bond_modes_suitable,
    ),
    Check::error(
        "corosync-ports-free",
        "No other program uses the UDP ports of the links.",
        "Stop the program that `ss -ulpn` shows on the port.",
        links::corosync_ports_free,
    ),
    Check::error(
        "firewall-open",
        "The firewall rules that sddc.pve.node_prepare installs to open the cluster ports are active and are \
         loaded at boot. Skipped if the rules are not installed, unless the check is listed in O(only).",
        "Run `site`, or restart `sddc-pve-firewall.service`.",
        network::firewall_open,
    ),
    Check::error(
        "packet-filter-open",
        "The node's nftables and iptables rules allow SSH, the API and each link's UDP port from the other \
         nodes. Blocked ports for SPICE, rpcbind, consoles and migration are a warning.",
        "Allow these ports from the other nodes. `nft -a list ruleset` and `iptables -S` show the rules.",
        filter::packet_filter_open,
    ),
    Check::error(
        "pve-firewall-open",
        "If pve-firewall is enabled, it allows the UDP port of each link. Its built-in rule covers only link \
         0.",
        "Run `site`, or allow UDP ports 5405 to 5412 from the nodes in `cluster.fw`.",
        filter::pve_firewall_open,
    ),
    Check::error(
        "peer-ports-reachable",
        "The required TCP ports are reachable on every other node.",
        "Start sshd or pveproxy on the other node, or open the port in the firewalls between the nodes.",
        network::peer_ports_reachable,
    ),
    Check::error(
        "versions-match",
        "All nodes run the same major version of Proxmox VE.",
        "Upgrade the older nodes first.",
        cluster::versions_match,
    ),
    Check::warning(
        "package-versions-match",
        "All nodes have the same versions of pve-manager, pve-cluster and corosync.",
        "Update the older nodes.",
        membership::package_versions_match,
    ),
    Check::error(
        "certificate-valid",
        "The node's certificate matches its name and key, is signed by the CA in C(/etc/pve), and has not \
         expired. Expiry within 30 days is a warning.",
        "Run `pvecm updatecerts --force` and restart `pveproxy`. In a cluster, run `trust`.",
        membership::certificate_valid,
    ),
    Check::mandatory(
        "ca-usable",
        "If a node is about to join, the cluster CA has its certificate and its key, and does not expire within \
         two weeks.",
        "Restore the CA from a backup of `/etc/pve`. Alternatively, remove its certificate and key, and run \
         `pvecm updatecerts --force` on every node.",
        outcome::ca_usable,
    ),
    Check::error(
        "services-enabled",
        "The cluster services start at boot, and those that a join does not start are running. A member is \
         checked only if a node is about to join.",
        "Start the service with `systemctl enable --now`. Its journal shows why it stopped.",
        outcome::services_enabled,
    ),
    Check::error(
        "links-connected",
        "If a node is about to join, every link of a member is connected to every other online member.",
        "Check the cables, switches and firewalls. `corosync-cfgtool -n` shows the state of each link.",
        outcome::links_connected,
    ),
    Check::error(
        "authkey-fits",
        "On a member, the corosync key has a size that corosync accepts.",
        "Copy `/etc/corosync/authkey` from another member, with mode 0400.",
        membership::authkey_size_valid,
    ),
    Check::error(
        "no-qdevice",
        "If a node is about to join, the cluster has no quorum device. According to pvecm(1), it must be removed first.",
        "Use `site`, which removes the device while nodes join. Alternatively, first run `qdevice` with \
         `pve_qdevice_state=absent`.",
        membership::no_qdevice,
    ),
    Check::warning(
        "ha-quiet",
        "HA is not active on a member while nodes are about to join, and is not configured on a joining \
         node.",
        "Set `pve_ha_disarm=true` when the second node joins. If a joining node had HA resources, configure \
         them again after the join.",
        membership::ha_inactive,
    ),
    Check::warning(
        "no-replication",
        "A joining node has no replication jobs, because the join would replace them.",
        "Create the jobs again after the join.",
        membership::no_replication,
    ),
    Check::error(
        "root-enabled",
        "If O(method) logs in to the API, root@pam is enabled and has not expired on the member that admits \
         new nodes.",
        "Use the join method `brokered`, or enable `root@pam`.",
        membership::root_enabled,
    ),
    Check::error(
        "root-without-second-factor",
        "If O(method) uses a password, root@pam has no second factor on the member that admits new nodes.",
        "Use the join method `brokered` or `ticket`.",
        membership::root_without_second_factor,
    ),
    Check::mandatory(
        "not-in-foreign-cluster",
        "The node is not a member of a different cluster.",
        "Correct `cluster_name` or the inventory, or remove the node from its cluster first.",
        cluster::not_in_foreign_cluster,
    ),
    Check::mandatory(
        "no-name-clash",
        "No other host in the cluster has this node's name or one of its addresses.",
        "Give the node a different name or address. If it replaces that member, run `rejoin`.",
        cluster::no_name_clash,
    ),
    Check::mandatory(
        "no-guests",
        "A joining node has no guests, unless it imports them into the cluster. The join replaces its \
         C(/etc/pve), including the guest configurations.",
        "Import the guests with `pve_join_with_guests`, or create the cluster on this node.",
        cluster::no_guests,
    ),
    Check::error(
        "no-remnants",
        "The node has no leftovers from an earlier cluster or an unfinished join. If a node is about to join, a \
         member has no other unfinished operation.",
        "If a run was interrupted, repeat it. Otherwise run `recover`, which reports the leftovers and how \
         to remove them.",
        cluster::no_leftovers,
    ),
    Check::error(
        "corosync-not-running",
        "Corosync is not running on a standalone node.",
        "Correct `cluster_name`, or run `reset`. If corosync is the only leftover of a cluster, stop and \
         disable it.",
        cluster::corosync_not_running,
    ),
];
