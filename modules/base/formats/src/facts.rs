//! The facts of one node, as returned by `pve_cluster_info` and used by planning, preflight and validation. This module
//! only defines the types; the facts are gathered elsewhere.

use std::collections::BTreeMap;

use result_docs::Documented;
use serde::{Deserialize, Serialize};

use crate::capacity::{NodeCapacity, StorageSpace};
use crate::corosync_conf::{AUTHKEY, AUTHKEY_SIZES, ConfNode, CorosyncConf};
use crate::guest_config;
use crate::host_key;
pub use crate::host_key::HostKey;
use crate::network::addresses_equal;

/// All facts gathered from one node.
///
/// Deserialisation is lenient, because the facts may come from a node with an older or newer version of this type.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq)]
#[serde(default)]
pub struct NodeFacts {
    /// The node name. As in Proxmox VE, this is the host name up to the first dot.
    #[result(sample = "pve1")]
    pub node: String,
    /// The host name that the kernel reports.
    #[result(sample = "pve1")]
    pub hostname: String,
    /// The contents of C(/etc/machine-id).
    pub machine_id: Option<String>,
    /// The installed versions, or C(null) if Proxmox VE is not installed.
    pub version: Option<PveVersion>,
    /// V(not_installed), V(standalone), V(remnants) (not in a cluster, but with leftovers from one), V(member) (both
    /// corosync and pmxcfs have quorum) or V(no_quorum) (in a cluster, but without quorum or with corosync or pmxcfs
    /// down).
    #[result(kind = Str, sample = "member")]
    pub state: ClusterState,
    /// The addresses of all interfaces except loopback.
    #[result(sample = r#"[{"interface": "vmbr0", "address": "10.10.1.21", "prefix": 24}]"#)]
    pub addresses: Vec<Address>,
    /// The routable addresses on the loopback interface.
    pub loopback_addresses: Vec<String>,
    /// The addresses that the node resolves its own name to.
    #[result(sample = ["10.10.1.21"])]
    pub name_addresses: Vec<String>,
    /// The address at which other hosts can reach the node, as far as the node can tell. This is the address that its
    /// name resolves to, failing that the address on which the connection arrived, and failing that the address of the
    /// default route. C(null) if the node has none.
    #[result(sample = "10.10.1.21")]
    pub address: Option<String>,
    /// The cluster configuration, or C(null) if the node is not in a cluster.
    pub cluster: Option<ClusterConfig>,
    /// Why RV(info.cluster) could not be read, or C(null) if it could. The reason also appears in RV(info.problems).
    pub cluster_problem: Option<String>,
    /// The vote counts, or C(null) if corosync does not respond.
    #[result(
        sample = r#"{"quorate": true, "expected_votes": 3, "total_votes": 3, "quorum": 2, "members": [1, 2, 3]}"#
    )]
    pub quorum: Option<Quorum>,
    /// The corosync links as this node sees them. C(latency) is the round-trip time in microseconds. It is C(null)
    /// without O(link_latency) and for a link that is down.
    #[result(sample = r#"[{"number": 0, "address": "10.10.1.21",
                     "peers": [{"nodeid": 2, "connected": true, "status": "connected", "latency": 412}]}]"#)]
    pub links: Vec<Link>,
    /// The state of the cluster file system: whether it is mounted, whether it has quorum, the nodes on which it is
    /// online, the address that it announces for this node, and any files that block its mount point while it is
    /// unmounted.
    #[result(
        sample = r#"{"mounted": true, "quorate": true, "online": ["pve1", "pve2"], "address": "10.10.1.21", "in_the_way": []}"#
    )]
    pub pmxcfs: Pmxcfs,
    /// The SHA-256 fingerprint of the certificate that the API serves: C(pveproxy-ssl.pem) if it exists, otherwise
    /// C(pve-ssl.pem).
    pub fingerprint: Option<String>,
    /// The SHA-256 fingerprint of C(/etc/pve/pve-root-ca.pem), which is the same on all members of a cluster.
    pub ca_fingerprint: Option<String>,
    /// The SHA-256 digest of the cluster CA's public key, in hexadecimal. Unlike the fingerprint, it stays the same
    /// when Proxmox VE renews the CA certificate.
    pub ca_key_digest: Option<String>,
    /// This node's certificates and the cluster CA certificate, each with its fingerprint and its expiry time in UTC:
    /// C(pveproxy-ssl.pem) (which the API serves if it exists), C(pve-ssl.pem) and C(pve-root-ca.pem).
    // They are only reported, and never compared between nodes.
    #[serde(skip_deserializing)]
    #[result(
        sample = r#"[{"file": "pve-ssl.pem", "fingerprint": "9A:0B:…", "ends": "2028-11-22T15:00:00Z"}]"#
    )]
    pub certificates: Vec<Certificate>,
    /// The public SSH host keys and their fingerprints.
    #[serde(deserialize_with = "host_key::deserialize_valid")]
    #[result(sample = r#"[{"algorithm": "ssh-ed25519", "key": "AAAAC3…", "fingerprint": "SHA256:lWpe…"}]"#)]
    pub host_keys: Vec<HostKey>,
    /// The keys in C(/etc/pve/priv/authorized_keys) that are restricted to a forced command, as a mapping from
    /// fingerprint to line number. Keys that belong to tokens or cloud-init are excluded.
    #[result(sample = r#"{"SHA256:lWpe…": 3}"#)]
    pub forced_keys: BTreeMap<String, u32>,
    /// The fingerprints of C(/root/.ssh/id_rsa.pub) and of any other keys in that directory that root generated on this
    /// node.
    #[result(sample = ["SHA256:lWpe…"])]
    pub root_keys: Vec<String>,
    /// Why root@pam cannot log in to the API, or C(null) if it can.
    #[result(sample = "root@pam is disabled")]
    pub root_pam_problem: Option<String>,
    /// The guests on this node.
    #[result(sample = r#"[{"vmid": 100, "kind": "qemu"}]"#)]
    pub guests: Vec<Guest>,
    /// The memory that is still available for guests, in MiB.
    #[result(sample = 24576)]
    pub memory_available: Option<u64>,
    /// The free huge pages in MiB, in addition to the available memory.
    #[result(sample = 0)]
    pub huge_pages: u64,
    /// The active storages with their sizes in MiB, or C(null) without O(storages).
    #[result(sample = r#"{"local": {"total": 96189, "free": 87342}}"#)]
    pub storages: Option<BTreeMap<String, StorageSpace>>,
    /// The replication jobs of this node's guests whose replicas are unreliable, each with the reason. C(null) without
    /// O(storages).
    #[result(sample = r#"{"100-0": "has not finished a run on this node yet"}"#)]
    pub stale_replicas: Option<BTreeMap<String, String>>,
    /// The ZFS pools that are degraded, damaged, resilvering or full, each with the problem. C(null) without O(storages).
    #[result(sample = r#"{"tank": "ZFS pool tank is 97% full"}"#, version_added = "1.3.0")]
    pub zfs_problems: Option<BTreeMap<String, String>>,
    /// The network interfaces that guests can be attached to.
    #[result(sample = ["eno1", "lo", "vmbr0"])]
    pub interfaces: Option<Vec<String>>,
    /// The hook scripts and other snippets on storages that are not shared with other nodes.
    #[result(sample = ["local:snippets/start.sh"])]
    pub hook_scripts: Option<Vec<String>>,
    /// The CPU vendor, and the CPU flags for instruction set extensions that software may depend on.
    #[result(sample = ["GenuineIntel", "aes", "avx2"])]
    pub processor: Option<Vec<String>>,
    /// The number of CPUs.
    #[result(sample = 32)]
    pub cpus: Option<u32>,
    /// The ID ranges that root may assign to containers, according to C(/etc/subuid) and C(/etc/subgid).
    #[result(sample = ["u:100000:65536", "g:100000:65536"])]
    pub id_ranges: Option<Vec<String>>,
    /// The HA state.
    #[result(sample = r#"{"active": false, "resources": []}"#)]
    pub ha: Ha,
    /// The size of C(/etc/corosync/authkey), which is the same on all members, or C(null) if the file is missing.
    #[result(sample = 256)]
    pub authkey_bytes: Option<u64>,
    /// The state of the systemd units for Proxmox VE, corosync, SSH and time synchronisation. C(enabled) is empty if
    /// the unit is not installed.
    #[result(sample = r#"{"corosync": {"active": "active", "enabled": "enabled"}}"#)]
    pub services: BTreeMap<String, Service>,
    /// Leftovers from an earlier cluster or an unfinished join: V(corosync-conf), V(authkey), V(pmxcfs-corosync-conf),
    /// V(foreign-nodes), V(former-name) (a directory under a former name that holds guests of this node), V(not-listed)
    /// or V(unfinished-operation).
    #[serde(rename = "remnants")]
    #[result(sample = r#"[{"id": "authkey", "path": "/etc/corosync/authkey",
                         "detail": "the key of a cluster this node is not in"}]"#)]
    pub leftovers: Vec<Leftover>,
    /// An unfinished operation of this collection, which is either still running or was killed. C(null) if there is
    /// none.
    #[result(
        sample = r#"{"id": "1795359600-123-join-7", "kind": "join", "target": "pve2 into \"sddc-cluster\""}"#
    )]
    pub operation: Option<UnfinishedOperation>,
    /// The facts that could not be read, each with the reason. The list is empty on a healthy node.
    pub problems: Vec<String>,
    /// The facts that a command or pmxcfs did not return, for example on a busy node, each with the reason. Do not draw
    /// conclusions from the absence of these facts.
    #[result(sample = r#"{"quorum": "\"corosync-quorumtool -s\" did not finish within 10 s"}"#)]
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
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq, Eq)]
pub struct PveVersion {
    /// The version of pve-manager.
    #[result(sample = "9.1.10")]
    pub manager: String,
    /// The major version of pve-manager.
    #[result(sample = 9)]
    pub major: u32,
    /// The version of pve-cluster.
    #[result(sample = "9.1.6")]
    pub pve_cluster: Option<String>,
    /// The version of corosync.
    #[result(sample = "3.1.10-pve3")]
    pub corosync: Option<String>,
}

/// An IP address configured on a node.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, Documented)]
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
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq)]
#[serde(default)]
pub struct ClusterConfig {
    /// The cluster name.
    #[result(sample = "sddc-cluster")]
    pub name: String,
    /// The value of C(totem.config_version) in corosync.conf.
    #[result(sample = 3)]
    pub config_version: u64,
    /// The SHA-256 hash of corosync.conf in the format that Proxmox VE writes.
    pub digest: String,
    /// The configured nodes, sorted by node ID.
    pub nodes: Vec<ClusterNode>,
    /// Whether a quorum device is configured.
    pub qdevice: bool,
    /// The QNetd host of the quorum device, or C(null) if there is none.
    pub qdevice_host: Option<String>,
    /// The votes that the quorum device casts for this node's partition, or C(null) if corosync reports none.
    pub qdevice_votes: Option<u32>,
    /// The QNetd host of a quorum device that was removed temporarily while nodes join or leave, and has not been
    /// restored yet. Otherwise C(null).
    pub qdevice_paused: Option<String>,
    /// The contents of corosync.conf, which holds no secrets.
    pub text: String,
}

/// A node in the cluster's node list.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq)]
pub struct ClusterNode {
    /// The node name.
    pub name: String,
    /// The corosync node ID. IDs are not necessarily consecutive.
    pub nodeid: u32,
    /// The number of votes that the node has.
    pub votes: u32,
    /// The node's address on each link.
    #[result(sample = r#"{"0": "10.10.1.21"}"#)]
    pub links: BTreeMap<u8, String>,
    /// Whether the node is in the corosync membership, or C(null) if corosync does not respond.
    pub online: Option<bool>,
    /// The configuration version that the node's corosync is running with, or C(null) if the node is not in the
    /// membership.
    pub config_version: Option<u64>,
    /// Whether the cluster has a certificate for the node. If not, the node's join is unfinished.
    #[serde(default)]
    pub has_certificate: bool,
    /// The address that the node's name resolves to, as announced by its pmxcfs or, failing that, as listed in
    /// C(/etc/hosts).
    #[serde(default)]
    pub address: Option<String>,
    /// Whether the node is in the corosync membership but not online in pmxcfs. Such a node votes, but does not receive
    /// changes to C(/etc/pve).
    #[serde(default)]
    pub lacks_pmxcfs: bool,
    /// The addresses that the local corosync still uses for the node, on the links where corosync.conf has different
    /// ones.
    #[serde(default)]
    pub stale_links: BTreeMap<u8, String>,
}

/// The quorum status reported by corosync.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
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
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct Link {
    /// The link number, from 0 to 7.
    pub number: u8,
    /// This node's address on the link.
    pub address: String,
    /// The state of the link to each other node.
    pub peers: Vec<LinkPeer>,
}

/// The state of a link to one other node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct LinkPeer {
    /// The peer's node ID.
    pub nodeid: u32,
    /// Whether the link to the peer is up.
    pub connected: bool,
    /// The link status as reported by corosync.
    pub status: String,
    /// The round-trip time in microseconds, which knet measures continuously. C(null) if it was not requested or the
    /// link is down.
    #[serde(skip_deserializing)]
    pub latency: Option<u32>,
}

/// The state of the cluster file system.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct Pmxcfs {
    /// Whether /etc/pve is mounted and responds.
    pub mounted: bool,
    /// The quorum state according to C(.members), or C(null) if the node is not in a cluster.
    pub quorate: Option<bool>,
    /// The nodes that are online according to C(.members).
    pub online: Vec<String>,
    /// The address that pmxcfs announces for this node, or C(null) if the node is not in a cluster.
    #[serde(default)]
    pub address: Option<String>,
    /// The entries in /etc/pve while it is not mounted. They prevent pmxcfs from starting.
    #[serde(default)]
    #[serde(rename = "in_the_way")]
    pub blocking_files: Vec<String>,
}

/// A summary of a certificate on the node.
#[derive(Clone, Debug, Serialize, PartialEq, Eq, Documented)]
pub struct Certificate {
    /// The file name: C(pveproxy-ssl.pem) (served by the API if it exists), C(pve-ssl.pem) or C(pve-root-ca.pem).
    pub file: String,
    /// The SHA-256 fingerprint.
    pub fingerprint: String,
    /// The expiry date, such as C(2028-11-22T15:00:00Z), or C(null) if it cannot be read.
    #[serde(rename = "ends")]
    pub expires: Option<String>,
}

/// A virtual machine or container.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct Guest {
    /// The guest ID.
    pub vmid: u32,
    /// C(qemu) or C(lxc).
    pub kind: String,
}

/// The HA state of a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct Ha {
    /// Whether the node would be fenced if it lost quorum, because its local resource manager (LRM) holds the watchdog.
    pub active: bool,
    /// The configured HA resources, such as C(vm:100).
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
    if leftovers.iter().any(|leftover| leftover.id == FORMER_NAME) {
        "first move the guests as described, then run this again"
    } else {
        SEPARATE_NODE_REMEDY
    }
}

/// A leftover from an earlier cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct Leftover {
    /// A stable ID: C(corosync-conf), C(authkey), C(pmxcfs-corosync-conf), C(foreign-nodes), C(former-name), C(not-listed) or
    /// C(unfinished-operation).
    pub id: String,
    /// The path at which the leftover was found.
    pub path: String,
    /// An explanation for the administrator.
    pub detail: String,
}

/// An operation that has not finished according to its journal.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct UnfinishedOperation {
    /// The operation ID.
    pub id: String,
    /// The kind of operation, such as C(join) or C(update).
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
        if nodes.iter().any(|entry| entry.name == self.node) {
            None
        } else {
            nodes.iter().find(|entry| entry.links.values().any(|address| self.has_address(address)))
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

impl From<&NodeFacts> for NodeCapacity {
    fn from(facts: &NodeFacts) -> Self {
        Self {
            release: facts.version.as_ref().map(|version| version.major),
            keeps_guest_uid: facts.version.as_ref().map(|version| guest_config::keeps_uid(&version.manager)),
            memory: facts.memory_available,
            huge_pages: facts.huge_pages,
            interfaces: facts.interfaces.clone(),
            snippets: facts.hook_scripts.clone(),
            processor: facts.processor.clone(),
            cpus: facts.cpus,
            id_ranges: facts.id_ranges.clone(),
            storages: facts.storages.clone(),
            stale_replicas: facts.stale_replicas.clone().unwrap_or_default(),
            zfs_problems: facts.zfs_problems.clone().unwrap_or_default(),
        }
    }
}
