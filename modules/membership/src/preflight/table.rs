//! The table of checks: ids, what each makes sure of, and which function looks.

use formats::check::Check;
use formats::finding::Finding;

use super::{Context, access, clock, cluster, filter, identity, links, machine, membership, network, system};

type Look = fn(&Context<'_>) -> anyhow::Result<Finding>;

/// All checks, in the order of the report.
pub(super) const CHECKS: &[Check<Look>] = &[
    Check::error("running-as-root", "The module runs as root.", system::running_as_root),
    Check::error("pve-installed", "Proxmox VE is installed.", system::pve_installed),
    Check::error("pve-version-supported", "Its version is 7, 8 or 9.", system::pve_version_supported),
    Check::error(
        "packages-installed",
        "The packages that O(packages) asks for are installed.",
        system::packages_installed,
    ),
    Check::error(
        "files-current",
        "The files that O(files) asks for have the wanted content.",
        system::files_current,
    ),
    Check::error(
        "pmxcfs-running",
        "The cluster file system is mounted on C(/etc/pve).",
        system::pmxcfs_running,
    ),
    Check::error(
        "disks-writable",
        "No file system that Proxmox VE writes to is mounted read-only.",
        machine::disks_writable,
    ),
    Check::error(
        "disk-space",
        "There are 100 MiB left for the database and the logs; less than 1 GiB is a warning.",
        machine::disk_space,
    ),
    Check::error(
        "no-pending-upgrade",
        "All packages are configured; repositories of a newer Debian than the node's are a warning.",
        machine::no_pending_upgrade,
    ),
    Check::warning(
        "apt-usable",
        "apt can read its package sources: each is well-formed, and no two contradict each other.",
        machine::apt_usable,
    ),
    Check::info("repositories", "A package repository of Proxmox VE is in use.", machine::repositories_set),
    Check::warning(
        "subscription",
        "The node has a subscription where its repositories need one.",
        machine::subscription,
    ),
    Check::error(
        "time-synchronised",
        "The clock is synchronised, by chrony, timesyncd or another service that reports to the kernel.",
        system::time_synchronised,
    ),
    Check::warning(
        "time-source-reachable",
        "chrony follows a source that answers.",
        clock::time_source_reachable,
    ),
    Check::error(
        "clock-agrees",
        "The clock is less than 300 seconds, the grace of tickets, from those of other nodes' APIs; what is certainly \
         1 second and more is a warning (their dates have whole seconds).",
        clock::clock_agrees,
    ),
    Check::error(
        "cluster-name-valid",
        "The cluster's name is one that Proxmox VE accepts.",
        cluster::cluster_name_valid,
    ),
    Check::error(
        "inventory-consistent",
        "Names, node ids and addresses of the nodes are unique, and all have the same links.",
        cluster::inventory_consistent,
    ),
    Check::error(
        "node-name-matches",
        "The node's host name is the name the inventory has for it.",
        network::node_name_matches,
    ),
    Check::error("hostname-kept", "The host name is still the same after a boot.", identity::hostname_kept),
    Check::warning(
        "hosts-kept",
        "cloud-init does not rewrite C(/etc/hosts) or rename the node when it boots (C(manage_etc_hosts), \
         C(preserve_hostname)).",
        identity::hosts_kept,
    ),
    Check::error(
        "local-directory-own",
        "C(/etc/pve/local) is the directory of this node's name, not of one it had before.",
        identity::local_directory_own,
    ),
    Check::error(
        "machine-id-unique",
        "No other node has the same C(/etc/machine-id), as copies of one disk have.",
        identity::machine_id_unique,
    ),
    Check::error(
        "addresses-unique",
        "No other node has this node's name or one of its addresses.",
        identity::addresses_unique,
    ),
    Check::error(
        "own-name-resolves",
        "The node's own name resolves to an address of its own that is not a loopback address (127.0.1.1).",
        network::own_name_resolves,
    ),
    Check::error(
        "address-current",
        "pmxcfs and corosync.conf have the address that a member has now, not a previous one; a certificate without it is a \
         warning.",
        identity::address_current,
    ),
    Check::error(
        "names-resolve",
        "The address of every node resolves on this node; a name that does not resolve to it is a warning, since Proxmox \
         VE joins and migrates by address.",
        network::names_resolve,
    ),
    Check::warning(
        "known-hosts-agree",
        "No file of known hosts has another ssh host key of a node than the one it has.",
        identity::known_hosts_agree,
    ),
    Check::error(
        "sshd-lets-root-in",
        "Root can log in with a key; a warning where the method of joining does not need it.",
        access::sshd_lets_root_in,
    ),
    Check::error(
        "root-keys-kept",
        "Keys that let root in on this node still do so in the cluster, whose C(/etc/pve/priv/authorized_keys) sshd \
         reads first: none of them only runs a command there.",
        access::root_keys_kept,
    ),
    Check::error(
        "api-open-to-nodes",
        "C(/etc/default/pveproxy) lets all nodes use this node's API, itself among them.",
        access::api_open_to_nodes,
    ),
    Check::error("bridge-up", "The bridges are there and up.", network::bridge_up),
    Check::error(
        "links-local",
        "The addresses of the node's links are addresses of its interfaces: C(pvecm create) takes others, and leaves a \
         cluster that nobody can reach.",
        network::links_local,
    ),
    Check::error(
        "link-interfaces",
        "The interfaces of the links are up; two links on one interface are a warning.",
        links::link_interfaces,
    ),
    Check::warning(
        "link-addresses",
        "Each link has one address on this node, on one interface.",
        links::link_addresses,
    ),
    Check::warning(
        "link-networks",
        "On each link all nodes are in one network, and each link has a network of its own.",
        links::link_networks,
    ),
    Check::warning("link-mtu", "All nodes have the same MTU on a link.", links::link_mtu),
    Check::warning(
        "bonds-suit",
        "Bonds below links have a mode that corosync works with, and LACP the fast rate.",
        links::bonds_suit,
    ),
    Check::error(
        "corosync-ports-free",
        "No other program has the UDP ports of the links.",
        links::corosync_ports_free,
    ),
    Check::error(
        "firewall-open",
        "The rules of sddc.pve.node_prepare that open the cluster's ports are in force, and are loaded at boot; \
         skipped where they are not installed and O(only) does not name the check.",
        network::firewall_open,
    ),
    Check::error(
        "packet-filter-open",
        "nftables and iptables of this node let in ssh, the API and each link's UDP port from the other nodes; SPICE, \
         rpcbind, consoles and migration are a warning.",
        filter::packet_filter_open,
    ),
    Check::error(
        "pve-firewall-open",
        "pve-firewall, if it is on, opens the UDP port of each link: its own rule opens those of link 0 only.",
        filter::pve_firewall_open,
    ),
    Check::error(
        "peer-ports-reachable",
        "The TCP ports are reachable on every other node.",
        network::peer_ports_reachable,
    ),
    Check::error(
        "versions-match",
        "All nodes have the same major version of Proxmox VE.",
        cluster::versions_match,
    ),
    Check::warning(
        "package-versions-match",
        "All nodes have the same versions of pve-manager, pve-cluster and corosync.",
        membership::package_versions_match,
    ),
    Check::error(
        "certificate-valid",
        "The node's certificate matches its name and key, is signed by the authority in C(/etc/pve), and has not \
         expired; less than 30 days left are a warning.",
        membership::certificate_valid,
    ),
    Check::error(
        "authkey-fits",
        "corosync's key on a member has a size that corosync accepts.",
        membership::authkey_fits,
    ),
    Check::error(
        "no-qdevice",
        "The cluster has no quorum device: pvecm(1) says to remove it before nodes join.",
        membership::no_qdevice,
    ),
    Check::warning(
        "ha-quiet",
        "High availability is not active on the member that admits others, and not set up on a node that joins.",
        membership::ha_quiet,
    ),
    Check::warning(
        "no-replication",
        "A node that joins has no replication jobs, which joining would replace.",
        membership::no_replication,
    ),
    Check::error(
        "root-enabled",
        "root@pam on the member that admits others is enabled and has not expired where O(method) logs in to the API.",
        membership::root_enabled,
    ),
    Check::error(
        "root-without-second-factor",
        "root@pam on the member that admits others has no second factor where O(method) gives a password.",
        membership::root_without_second_factor,
    ),
    Check::guard(
        "not-in-foreign-cluster",
        "The node is in no other cluster than the wanted one.",
        cluster::not_in_foreign_cluster,
    ),
    Check::guard(
        "no-name-clash",
        "No member of the cluster has this node's name or one of its addresses and is another machine.",
        cluster::no_name_clash,
    ),
    Check::guard(
        "no-guests",
        "A node that joins has no guests, or takes them along: joining replaces its C(/etc/pve), and with it their configuration.",
        cluster::no_guests,
    ),
    Check::error(
        "no-remnants",
        "Nothing is left of an earlier cluster or of an unfinished join.",
        cluster::no_remnants,
    ),
    Check::error(
        "corosync-not-running",
        "corosync does not run on a node that is not in a cluster.",
        cluster::corosync_not_running,
    ),
];
