//! One member's view of its cluster, in a form that can be compared between members.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use formats::capacity::NodeCapacity;
use formats::certificate;
use formats::facts::NodeFacts;
use host::paths::{NONCES, RUNTIME_DIR};
use host::{Deadline, FileKind, FileMode, FileSystem, Lock, Node};
use result_docs::Documented;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Files in pmxcfs that are excluded from the comparison because they change automatically or are specific to a node. A
/// login with a second factor writes `tfa.cfg`, the ticket keys are rotated daily, and the migration of a replicated
/// guest reverses its job.
const VOLATILE_FILES: [&str; 9] = [
    "lrm_status",
    "manager_status",
    "crm_commands",
    "pve-root-ca.srl",
    "tfa.cfg",
    "authkey.pub",
    "authkey.pub.old",
    "authkey.key",
    "replication.cfg",
];

/// The number of nonces that a node keeps in its nonce file. Releases up to 1.2.0 accept only their own nonce.
const NONCES_KEPT: usize = 8;
/// The lock that a validation holds while it writes to /etc/pve.
const WRITE_LOCK: &str = "/run/sddc-pve/validation.lock";

/// The state of the cluster as one member sees it.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq, Eq)]
#[serde(default)]
pub struct View {
    /// The member that this view comes from.
    pub node: String,
    /// The cluster name.
    pub cluster: String,
    /// The configuration version of corosync.conf.
    pub config_version: u64,
    /// The SHA-256 hash of corosync.conf.
    #[result(internal)]
    pub digest: String,
    /// The nodes in the corosync membership.
    pub members: Vec<String>,
    /// The address of each node on each link.
    #[serde(rename = "rings")]
    #[result(internal)]
    pub link_addresses: BTreeMap<String, BTreeMap<u8, String>>,
    /// The SHA-256 fingerprint of the cluster CA.
    #[result(internal)]
    pub ca_fingerprint: Option<String>,
    /// The SHA-256 fingerprint of each node's certificate.
    #[result(internal)]
    pub fingerprints: BTreeMap<String, Option<String>>,
    /// The SHA-256 hash of the contents of C(/etc/pve).
    #[result(internal)]
    pub pve_digest: String,
    /// The value that the node wrote for the other members to read, or C(null) in check mode.
    #[result(internal)]
    pub nonce: Option<String>,
    /// The memory that is still available for guests on the node, in MiB.
    #[result(internal)]
    pub memory_available: Option<u64>,
    /// The node's capacity for guests, or C(null) if the cluster has no HA resources.
    #[serde(rename = "room")]
    #[result(internal, kind = Dict)]
    pub capacity: Option<NodeCapacity>,
    /// The IDs of the failed checks that do not prevent changes to the cluster, such as an unusable storage. They are
    /// only warnings, because O(report_only) is not set.
    #[result(internal)]
    pub unusable: Vec<String>,
}

impl View {
    /// Builds this node's view. Returns `None` if the node is not in a cluster with that name.
    pub fn from_facts(node: &Node, facts: &NodeFacts, cluster_name: &str) -> anyhow::Result<Option<Self>> {
        let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name == cluster_name) else {
            return Ok(None);
        };
        let mut members: Vec<String> = cluster
            .nodes
            .iter()
            .filter(|node| node.online == Some(true))
            .map(|node| node.name.clone())
            .collect();
        members.sort();
        let mut fingerprints = BTreeMap::new();
        for member in &cluster.nodes {
            let path = format!("/etc/pve/nodes/{}/pve-ssl.pem", member.name);
            let pem = node.read(&path)?;
            let fingerprint =
                pem.map(|pem| certificate::fingerprint_of_pem(&pem).context(path)).transpose()?;
            fingerprints.insert(member.name.clone(), fingerprint);
        }
        Ok(Some(Self {
            node: facts.node.clone(),
            cluster: cluster.name.clone(),
            config_version: cluster.config_version,
            digest: cluster.digest.clone(),
            members,
            link_addresses: cluster
                .nodes
                .iter()
                .map(|node| (node.name.clone(), node.links.clone()))
                .collect(),
            ca_fingerprint: facts.ca_fingerprint.clone(),
            fingerprints,
            pve_digest: pve_digest(node)?,
            nonce: None,
            memory_available: facts.memory_available,
            capacity: (!facts.ha.resources.is_empty()).then(|| facts.into()),
            unusable: Vec::new(),
        }))
    }

    /// Returns a label for each field that differs between the two views, or an empty list if they agree.
    pub fn differences(&self, other: &Self) -> Vec<&'static str> {
        // A node that cannot query its corosync lists no members, and reports that with its own `quorate` check.
        let is_membership_unknown = self.members.is_empty() || other.members.is_empty();
        let parts = [
            ("cluster name", self.cluster == other.cluster),
            ("config version", self.config_version == other.config_version),
            ("corosync.conf", self.digest == other.digest),
            ("members", is_membership_unknown || self.members == other.members),
            ("addresses", self.link_addresses == other.link_addresses),
            ("CA", self.ca_fingerprint == other.ca_fingerprint),
            ("certificates", self.fingerprints == other.fingerprints),
            ("contents of /etc/pve", self.pve_digest == other.pve_digest),
        ];
        parts.into_iter().filter(|(_, is_equal)| !is_equal).map(|(label, _)| label).collect()
    }
}

/// Returns the path of a node's nonce file.
fn nonce_path(name: &str) -> String {
    format!("{NONCES}/{name}")
}

/// Keeps concurrent validations on this node from writing to /etc/pve at the same time.
pub(super) fn lock_writes(node: &Node, timeout: Duration) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock(WRITE_LOCK, Deadline::after(node, timeout))
}

/// Writes a new nonce for the other members to read. Returns `None` if /etc/pve is not writable, which a separate check
/// reports.
pub(super) fn write_nonce(node: &Node, name: &str, timeout: Duration) -> Option<String> {
    let _lock = lock_writes(node, timeout).ok()?;
    node.create_private_dir(NONCES).ok()?;
    let path = nonce_path(name);
    let previous_nonces = node.read(&path).ok()?.unwrap_or_default();
    // A nonce is later than all before it, even if the clock was set back.
    let earliest = previous_nonces.lines().filter_map(time_of).max().map_or(0, |time| time.saturating_add(1));
    let now = node.now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_nanos();
    let nonce = format!("{}-{}", now.max(earliest), node.process_id());
    let lines: Vec<&str> =
        std::iter::once(nonce.as_str()).chain(previous_nonces.lines()).take(NONCES_KEPT).collect();
    node.remove_temp_files(&path).ok()?;
    node.write(&path, format!("{}\n", lines.join("\n")).as_bytes(), FileMode::Private).ok()?;
    Some(nonce)
}

/// Returns whether the nonce written by the node `name` is visible on this node. A later nonce of that node shows just
/// as well that its writes arrive, so any number of validations can overlap.
pub(super) fn is_nonce_visible(node: &Node, name: &str, nonce: &str) -> anyhow::Result<bool> {
    let is_later =
        |line: &str| time_of(line).zip(time_of(nonce)).is_some_and(|(seen, written)| seen > written);
    let text = node.read(&nonce_path(name))?.unwrap_or_default();
    Ok(text.lines().any(|line| line.trim() == nonce || is_later(line)))
}

/// Returns the time at which a nonce was written, in nanoseconds.
fn time_of(nonce: &str) -> Option<u128> {
    nonce.split_once('-')?.0.parse().ok()
}

/// Returns whether users or services may change this directory at any time. For example, every backup changes its
/// guest's configuration. Views are taken at different moments, so such a write must not count as a difference between
/// members. The nonces verify that writes are replicated.
fn is_volatile_directory(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    path == "ha"
        || path == "priv/lock"
        || path.starts_with("priv/sddc-pve")
        || (path.starts_with("nodes/") && ["qemu-server", "lxc"].contains(&name))
}

/// Returns a digest of the paths and contents of the files in /etc/pve. Dot files are skipped because they hold the
/// status of pmxcfs, and symbolic links because they point to each node's own directory.
pub fn pve_digest(node: &Node) -> anyhow::Result<String> {
    let mut hasher = Sha256::new();
    hash_directory(&mut hasher, node.files(), "")?;
    Ok(hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Returns whether this is a volatile file or its temporary copy. Proxmox VE replaces such a file through a sibling
/// such as `lrm_status.tmp.1234`, which an inspection may encounter.
fn is_volatile_file(name: &str) -> bool {
    let is_temporary_copy =
        |volatile: &&str| name.strip_prefix(*volatile).is_some_and(|rest| rest.starts_with(".tmp."));
    VOLATILE_FILES.contains(&name) || VOLATILE_FILES.iter().any(is_temporary_copy)
}

fn hash_directory(hasher: &mut Sha256, files: &dyn FileSystem, prefix: &str) -> anyhow::Result<()> {
    let read_error = |path: &str| format!("cannot read \"/etc/pve/{path}\"");
    let mut names = files.read_dir(&format!("/etc/pve/{prefix}")).with_context(|| read_error(prefix))?;
    names.sort();
    for name in names {
        let path = format!("{prefix}{name}");
        if name.starts_with('.') || is_volatile_file(&name) || is_volatile_directory(&path) {
            continue;
        }
        let full_path = format!("/etc/pve/{path}");
        let content = match files.symlink_metadata(&full_path).map(|metadata| metadata.kind) {
            Ok(FileKind::Symlink) => continue,
            Ok(FileKind::Directory) => {
                hasher.update(format!("{path}/\0"));
                hash_directory(hasher, files, &format!("{path}/"))?;
                continue;
            }
            kind => kind.and_then(|_| files.read(&full_path)),
        };
        match content {
            Ok(content) => {
                hasher.update(format!("{path}\0{}\0", content.len()));
                hasher.update(&content);
            }
            // The file was removed after the directory was listed. The next inspection will be consistent.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| read_error(&path)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn volatile_files_do_not_affect_the_digest() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let original_digest = pve_digest(&fake.node()).unwrap();
        fake.write("/etc/pve/nodes/pve1/lrm_status", "{}");
        fake.write("/etc/pve/nodes/pve1/lrm_status.tmp.1234", "{");
        fake.write("/etc/pve/nodes/pve1/lxc/101.conf", "lock: backup");
        fake.write("/etc/pve/ha/resources.cfg", "ct: 101");
        fake.write("/etc/pve/replication.cfg", "local: 101-0");
        fake.write("/etc/pve/priv/sddc-pve/ha-disarmed", "");
        assert_eq!(pve_digest(&fake.node()).unwrap(), original_digest);
        fake.write("/etc/pve/nodes/pve1/lrm_status.old", "{}");
        assert_ne!(pve_digest(&fake.node()).unwrap(), original_digest);
    }
}
