//! The facts of one node, as returned by `pve_cluster_info` and used by planning, preflight and validation. This module
//! only defines the types; the facts are gathered elsewhere.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::capacity::StorageSpace;
use crate::corosync_conf::{AUTHKEY, AUTHKEY_SIZES, ConfNode, CorosyncConf};
use crate::host_key;
pub use crate::host_key::HostKey;
use crate::network::addresses_equal;

/// All facts gathered from one node.
///
/// Deserialisation is lenient, because the facts may come from a node with an older or newer version of this type.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct NodeFacts {
    /// The node name: the host name up to the first dot, as in Proxmox VE (`PVE::INotify::nodename`).
    pub node: String,
    /// The host name reported by the kernel.
    pub hostname: String,
    /// The content of /etc/machine-id.
    pub machine_id: Option<String>,
    /// The installed versions, or `None` if Proxmox VE is not installed.
    pub version: Option<PveVersion>,
    /// A summary of the node's cluster membership.
    pub state: ClusterState,
    /// The addresses of all interfaces except loopback.
    pub addresses: Vec<Address>,
    /// The routable addresses on the loopback interface.
    pub loopback_addresses: Vec<String>,
    /// The addresses that the node's own name resolves to.
    pub name_addresses: Vec<String>,
    /// The address at which other nodes reach this node, as far as can be determined locally.
    pub address: Option<String>,
    /// This node's copy of the cluster configuration, or `None` if the node is not in a cluster.
    pub cluster: Option<ClusterConfig>,
    /// The reason why the cluster configuration cannot be read. It is also listed in `problems`.
    pub cluster_problem: Option<String>,
    /// The quorum status, or `None` if corosync does not respond.
    pub quorum: Option<Quorum>,
    /// The corosync links as seen from this node.
    pub links: Vec<Link>,
    /// The state of pmxcfs: whether it is mounted and writable, and which nodes are online (`/etc/pve/.members`).
    pub pmxcfs: Pmxcfs,
    /// The SHA-256 fingerprint of the certificate that the API serves: `pveproxy-ssl.pem` if it exists, otherwise
    /// `pve-ssl.pem`.
    pub fingerprint: Option<String>,
    /// The SHA-256 fingerprint of `/etc/pve/pve-root-ca.pem`.
    pub ca_fingerprint: Option<String>,
    /// The SHA-256 digest of the CA's public key. It identifies the CA, because a renewal changes only the fingerprint.
    pub ca_key_digest: Option<String>,
    /// The certificates of this node and of the cluster CA. They are only reported and never compared between nodes, so
    /// they are not deserialised.
    #[serde(skip_deserializing)]
    pub certificates: Vec<Certificate>,
    /// The public SSH host keys.
    #[serde(deserialize_with = "host_key::deserialize_valid")]
    pub host_keys: Vec<HostKey>,
    /// The keys that the shared authorized_keys restricts to a forced command, as a map from fingerprint to line
    /// number.
    pub forced_keys: BTreeMap<String, u32>,
    /// The fingerprints of the SSH keys that root uses to log in from this node.
    pub root_keys: Vec<String>,
    /// The reason why root@pam cannot log in to the API, or `None` if it can.
    pub root_pam_problem: Option<String>,
    /// The guests configured on this node.
    pub guests: Vec<Guest>,
    /// The memory still available to guests in MiB, or `None` if the node does not report it.
    pub memory_available: Option<u64>,
    /// The free huge pages in MiB, which are not included in `memory_available`.
    pub huge_pages: u64,
    /// The active storages, or `None` if they were not requested.
    pub storages: Option<BTreeMap<String, StorageSpace>>,
    /// The replication jobs of this node's guests whose replicas are unreliable, each with the reason. `None` if they
    /// were not requested.
    pub stale_replicas: Option<BTreeMap<String, String>>,
    /// The network interfaces that guests can be attached to, or `None` if the node does not report them.
    pub interfaces: Option<Vec<String>>,
    /// The hook scripts and other snippets on local storages, such as `local:snippets/start.sh`, or `None` if the node
    /// does not report them.
    pub hook_scripts: Option<Vec<String>>,
    /// The CPU vendor followed by the CPU flags that are relevant to software, or `None` if the node does not report
    /// them.
    pub processor: Option<Vec<String>>,
    /// The number of CPUs, or `None` if the node does not report it.
    pub cpus: Option<u32>,
    /// The ID ranges that root may assign to containers, such as `u:100000:65536`, or `None` if the node does not
    /// report them.
    pub id_ranges: Option<Vec<String>>,
    /// The HA state of this node.
    pub ha: Ha,
    /// The size of the corosync key in bytes, or `None` if the key is missing.
    pub authkey_bytes: Option<u64>,
    /// The systemd units that this collection depends on.
    pub services: BTreeMap<String, Service>,
    /// Leftovers from an earlier cluster or from an unfinished join.
    #[serde(rename = "remnants")]
    pub leftovers: Vec<Leftover>,
    /// An unfinished operation of this collection, which is either still running or was killed.
    pub operation: Option<UnfinishedOperation>,
    /// A message for each fact that could not be read, with the reason. Empty on a healthy node.
    pub problems: Vec<String>,
    /// The facts that a program failed to report, for example on a busy node, each with the reason. No conclusion may
    /// be drawn from their absence.
    pub unknown: BTreeMap<String, String>,
}

/// A summary of a node's cluster membership.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum ClusterState {
    /// Proxmox VE is not installed.
    #[default]
    NotInstalled,
    /// The node is not in a cluster and has no leftovers from one.
    Standalone,
    /// The node is not in a cluster but has leftovers from one.
    #[serde(rename = "remnants")]
    Leftovers,
    /// The node is in a cluster and has quorum, and pmxcfs responds.
    Member,
    /// The node is in a cluster but has no quorum, or corosync or pmxcfs is down.
    NoQuorum,
}

/// The installed versions of the Proxmox VE packages.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct PveVersion {
    /// The version of pve-manager, such as `9.1.10`.
    pub manager: String,
    /// The major version of pve-manager.
    pub major: u32,
    /// The version of pve-cluster.
    pub pve_cluster: Option<String>,
    /// The version of corosync.
    pub corosync: Option<String>,
}

/// Returns the major, minor and patch number of a Proxmox package version, such as `9.2.41+build1` or `7.4-3`. Missing
/// numbers are 0.
pub fn version_numbers(version: &str) -> [u32; 3] {
    let mut numbers = version.split(['.', '-', '~', '+']).map_while(|number| number.parse().ok()).fuse();
    std::array::from_fn(|_| numbers.next().unwrap_or(0))
}

/// An IP address configured on a node.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct Address {
    /// The interface name.
    pub interface: String,
    /// The IPv4 or IPv6 address.
    pub address: String,
    /// The prefix length.
    pub prefix: u8,
    /// The MTU of the interface.
    #[serde(default)]
    pub mtu: Option<u32>,
}

/// A summary of the cluster's corosync.conf.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct ClusterConfig {
    /// The cluster name.
    pub name: String,
    /// The value of `totem.config_version`.
    pub config_version: u64,
    /// The SHA-256 digest of the file.
    pub digest: String,
    /// The nodes, sorted by node ID.
    pub nodes: Vec<ClusterNode>,
    /// Whether a quorum device is configured.
    pub qdevice: bool,
    /// The host that the quorum device connects to.
    pub qdevice_host: Option<String>,
    /// The votes that the quorum device casts for this node's partition, or `None` if corosync reports none.
    pub qdevice_votes: Option<u32>,
    /// The host of a quorum device that was removed temporarily while nodes join or leave, and has not been restored
    /// yet.
    pub qdevice_paused: Option<String>,
    /// The content of the file. It contains no secrets, because corosync keeps its key in a separate file.
    pub text: String,
}

/// A node in the cluster's node list.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
pub struct ClusterNode {
    /// The node name.
    pub name: String,
    /// The corosync node ID.
    pub nodeid: u32,
    /// The node's votes.
    pub votes: u32,
    /// The node's address on each link.
    pub links: BTreeMap<u8, String>,
    /// Whether the node is in the current corosync membership, or `None` if corosync does not respond.
    pub online: Option<bool>,
    /// The config version that corosync is using on the node, or `None` if the node is not in the membership.
    pub config_version: Option<u64>,
    /// Whether the cluster has a certificate for the node. If not, the node has not finished joining.
    #[serde(default)]
    pub has_certificate: bool,
    /// The address that the node's name resolves to, as announced by its pmxcfs or, failing that, as listed in
    /// /etc/hosts.
    #[serde(default)]
    pub address: Option<String>,
    /// Whether the node is in the corosync membership but not online in pmxcfs. Such a node votes, but does not receive
    /// changes to /etc/pve.
    #[serde(default)]
    pub lacks_pmxcfs: bool,
    /// The addresses that the local corosync still uses for the node, on the links where corosync.conf has different
    /// ones. corosync rejects every reload until they match.
    #[serde(default)]
    pub stale_links: BTreeMap<u8, String>,
}

/// The quorum status reported by corosync.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Quorum {
    /// Whether this node's partition has quorum.
    pub quorate: bool,
    /// The total votes of all configured nodes.
    pub expected_votes: u32,
    /// The votes currently present.
    pub total_votes: u32,
    /// The votes required for quorum.
    pub quorum: u32,
    /// The IDs of the nodes currently present.
    pub members: Vec<u32>,
}

/// A corosync link as seen from this node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Link {
    /// The link number, from 0 to 7.
    pub number: u8,
    /// This node's address on the link.
    pub address: String,
    /// The state of the link to each other node.
    pub peers: Vec<LinkPeer>,
}

/// The state of a link to one other node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct LinkPeer {
    /// The peer's node ID.
    pub nodeid: u32,
    /// Whether the link to the peer is up.
    pub connected: bool,
    /// The link status as reported by corosync.
    pub status: String,
    /// The round-trip time in microseconds, which knet measures continuously. `None` if it was not requested or the
    /// link is down.
    #[serde(skip_deserializing)]
    pub latency: Option<u32>,
}

/// The state of the cluster file system.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Pmxcfs {
    /// Whether /etc/pve is mounted and responds.
    pub mounted: bool,
    /// The quorum state according to `.members`, or `None` if the node is not in a cluster.
    pub quorate: Option<bool>,
    /// The nodes that are online according to `.members`.
    pub online: Vec<String>,
    /// The address that pmxcfs announces for this node, or `None` if the node is not in a cluster.
    #[serde(default)]
    pub address: Option<String>,
    /// The entries in /etc/pve while it is not mounted. They prevent pmxcfs from starting.
    #[serde(default)]
    #[serde(rename = "in_the_way")]
    pub blocking_files: Vec<String>,
}

/// A summary of a certificate on the node.
#[derive(Clone, Debug, Serialize, PartialEq, Eq)]
pub struct Certificate {
    /// The file name: `pveproxy-ssl.pem` (served by the API if it exists), `pve-ssl.pem` or `pve-root-ca.pem`.
    pub file: String,
    /// The SHA-256 fingerprint.
    pub fingerprint: String,
    /// The expiry date, such as `2028-11-22T15:00:00Z`, or `None` if it cannot be read.
    #[serde(rename = "ends")]
    pub expires: Option<String>,
}

/// A virtual machine or container.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct Guest {
    /// The guest ID.
    pub vmid: u32,
    /// `qemu` or `lxc`.
    pub kind: String,
}

/// The HA state of a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Ha {
    /// Whether the node would be fenced if it lost quorum, because its local resource manager (LRM) holds the watchdog.
    pub active: bool,
    /// The configured HA resources, such as `vm:100`.
    pub resources: Vec<String>,
}

/// The state of a systemd unit.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Service {
    /// The unit's `ActiveState`.
    pub active: String,
    /// The unit's `UnitFileState`, which is empty if the unit is not installed.
    pub enabled: String,
}

impl Service {
    /// Returns whether the unit is running.
    pub fn is_active(&self) -> bool {
        self.active == "active"
    }

    /// Returns whether systemd is currently reloading the unit.
    pub fn is_reloading(&self) -> bool {
        self.active == "reloading"
    }

    /// Returns whether the unit starts again after a reboot.
    pub fn is_enabled(&self) -> bool {
        matches!(self.enabled.as_str(), "enabled" | "enabled-runtime" | "static" | "alias" | "generated")
    }

    /// Returns whether the unit exists.
    pub fn is_installed(&self) -> bool {
        !self.enabled.is_empty()
    }
}

/// The remedy for leftovers from an earlier cluster.
pub const SEPARATE_NODE_REMEDY: &str = "run sddc.pve.recover, which shows how to remove the leftovers";

/// The leftover ID reported when this node's guests are still stored under a former node name.
pub const FORMER_NAME: &str = "former-name";

/// Returns the remedy for the given leftovers. Any guests must be moved first, so that they are not deleted along with
/// the leftovers.
pub fn leftover_remedy(leftovers: &[Leftover]) -> &'static str {
    match leftovers.iter().any(|leftover| leftover.id == FORMER_NAME) {
        true => "first move the guests as described, then run this again",
        false => SEPARATE_NODE_REMEDY,
    }
}

/// A leftover from an earlier cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Leftover {
    /// A stable ID: `corosync-conf`, `authkey`, `pmxcfs-corosync-conf`, `foreign-nodes`, `former-name`, `not-listed` or
    /// `unfinished-operation`.
    pub id: String,
    /// The path at which the leftover was found.
    pub path: String,
    /// An explanation for the administrator.
    pub detail: String,
}

/// An operation that has not finished according to its journal.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct UnfinishedOperation {
    /// The operation ID.
    pub id: String,
    /// `create`, `join`, `admit`, `withdraw`, `remove` or `reset`.
    pub kind: String,
    /// What the operation acts on.
    pub target: String,
}

impl ClusterNode {
    /// Converts the node to its entry in corosync.conf.
    pub fn to_conf_node(&self) -> ConfNode {
        ConfNode {
            name: self.name.clone(),
            nodeid: self.nodeid,
            votes: self.votes,
            links: self.links.clone(),
        }
    }
}

impl ClusterConfig {
    /// Returns the names of the members that are not in the corosync membership. The list is empty if corosync does not
    /// respond.
    pub fn offline(&self) -> Vec<String> {
        let offline = self.nodes.iter().filter(|node| node.online == Some(false));
        offline.map(|node| node.name.clone()).collect()
    }

    /// Returns the entry of the node with this name.
    pub fn node(&self, name: &str) -> Option<&ClusterNode> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// Describes the first link for which the local corosync uses an address that corosync.conf no longer has.
    pub fn stale_address(&self) -> Option<String> {
        self.nodes.iter().find_map(|node| {
            let (number, running) = node.stale_links.first_key_value()?;
            Some(format!(
                "corosync still uses {running} for link {number} of {}, but corosync.conf has {}",
                node.name,
                node.links.get(number)?
            ))
        })
    }

    /// Returns the members on which corosync has not loaded the current file, each with the config version that it is
    /// using.
    pub fn outdated_nodes(&self) -> impl Iterator<Item = (&ClusterNode, u64)> {
        let outdated_version =
            |node: &ClusterNode| node.config_version.filter(|version| *version != self.config_version);
        self.nodes.iter().filter_map(move |node| Some((node, outdated_version(node)?)))
    }
}

impl NodeFacts {
    /// Returns whether this address is configured on the node.
    pub fn has_address(&self, address: &str) -> bool {
        let mut own = self.addresses.iter().map(|local| &local.address).chain(&self.loopback_addresses);
        own.any(|local| addresses_equal(local, address))
    }

    /// Returns an error if any of the given facts is unknown.
    pub fn ensure_known(&self, facts: &[&str]) -> anyhow::Result<()> {
        let reason = facts.iter().find_map(|fact| self.unknown.get(*fact));
        reason.map_or(Ok(()), |reason| Err(anyhow::anyhow!("{reason}")))
    }

    /// Describes this member's corosync key if it is missing or too short. A running corosync still has the previous key
    /// in memory, so the node stays connected.
    pub fn authkey_problem(&self) -> Option<String> {
        let problem = match self.authkey_bytes {
            None => "is missing".to_owned(),
            Some(size) if size < *AUTHKEY_SIZES.start() as u64 => format!("has only {size} bytes"),
            Some(_) => return None,
        };
        let conf = CorosyncConf::parse(&self.cluster.as_ref()?.text).ok()?;
        conf.needs_authkey().then(|| {
            format!("{AUTHKEY} {problem}, so corosync can neither start nor load a new corosync.conf")
        })
    }

    /// Returns this node's entry in the node list if the node has since been renamed. corosync identifies nodes by ID
    /// and address, so a renamed node is still a member.
    pub fn entry_under_former_name(&self) -> Option<&ClusterNode> {
        let nodes = &self.cluster.as_ref()?.nodes;
        match nodes.iter().any(|entry| entry.name == self.node) {
            true => None,
            false => nodes.iter().find(|entry| entry.links.values().any(|address| self.has_address(address))),
        }
    }

    /// Returns whether the node is in the process of becoming a member, so that its facts reflect neither its old nor
    /// its new state. The module that started the operation will reattach to it or, after a crash, roll it back.
    pub fn is_in_transition(&self) -> bool {
        let is_becoming_member = self
            .operation
            .as_ref()
            .is_some_and(|operation| ["create", "join"].contains(&operation.kind.as_str()));
        is_becoming_member && self.state != ClusterState::Member
    }
}
