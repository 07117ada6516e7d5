//! Observes a node and waits for conditions such as quorum, pmxcfs, membership and the API certificate. An operation
//! counts as successful only when the expected state is observed here, never on the basis of an exit code.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod clocks;
pub mod controller;
pub mod etc_pve;
pub mod gather;
pub mod membership_state;
pub mod node_certificate;
pub mod presence;
pub mod replicas;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::certificate;
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::facts::{Guest, Quorum};
use formats::jobs::{self, BackupJob};
use formats::mappings::Mappings;
use formats::storages::{self, Storages};
use host::https::Fingerprint;
use host::{Deadline, Node, Progress, explain_write_error};
use serde::{Deserialize, Serialize};
use tools::{api, names, pmxcfs, pveproxy, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// Poll interval for pmxcfs files.
const PMXCFS_POLL_INTERVAL: Duration = Duration::from_millis(75);
/// Poll interval for corosync-quorumtool. Each call opens four connections, which block corosync for 20 ms.
const QUORUM_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Poll interval for the API. Each handshake takes CPU time away from a pveproxy that is starting.
const API_POLL_INTERVAL: Duration = Duration::from_millis(150);

/// The cluster as seen from one member.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct ClusterView {
    /// The cluster name.
    pub cluster: String,
    /// The version of the cluster configuration.
    pub config_version: u64,
    /// The names of the nodes that are online.
    pub members: Vec<String>,
}

/// A node that has just created or joined a cluster.
#[derive(Debug, Deserialize, Serialize)]
pub struct NewMember {
    /// The node name.
    pub node: String,
    /// The cluster as the node sees it.
    #[serde(flatten)]
    pub view: ClusterView,
    /// The fingerprint of the node's API certificate.
    pub fingerprint: Option<Fingerprint>,
}

/// Reads the cluster's corosync.conf from pmxcfs. Returns `None` on a standalone node.
pub fn shared_conf(node: &Node) -> anyhow::Result<Option<CorosyncConf>> {
    let conf = parse_conf(node.pmxcfs().read(SHARED_CONF)?)?;
    ensure!(
        conf.as_ref().is_none_or(|conf| conf.cluster_name().is_some() && !conf.nodes().is_empty()),
        "{SHARED_CONF} is empty or incomplete (it has no cluster name or no nodes): compare it with {LOCAL_CONF} on \
         the members"
    );
    Ok(conf)
}

/// Like [`shared_conf`], but also returns `None` while /etc/pve is not mounted. Intended for diagnosis and repair.
pub fn shared_conf_if_mounted(node: &Node) -> anyhow::Result<Option<CorosyncConf>> {
    parse_conf(node.read(SHARED_CONF)?)
}

/// Returns the name of this node's cluster. Falls back to corosync's copy of corosync.conf, which exists even if pmxcfs
/// is not running.
pub fn own_cluster_name(node: &Node) -> Option<String> {
    let read_name =
        |path: &str| Some(CorosyncConf::parse(&node.read(path).ok()??).ok()?.cluster_name()?.to_owned());
    read_name(SHARED_CONF).or_else(|| read_name(LOCAL_CONF))
}

fn parse_conf(text: Option<String>) -> anyhow::Result<Option<CorosyncConf>> {
    text.map(|text| CorosyncConf::parse(&text).with_context(|| format!("cannot read {SHARED_CONF:?}")))
        .transpose()
}

/// Reads the cluster's storages.
pub fn storage_list(node: &Node) -> anyhow::Result<Storages> {
    Ok(Storages::parse(&node.pmxcfs().read(storages::PATH)?.unwrap_or_default()))
}

/// Reads the cluster's backup jobs.
pub fn backup_jobs(node: &Node) -> anyhow::Result<Vec<BackupJob>> {
    Ok(jobs::backup_jobs(&node.pmxcfs().read_bytes(jobs::PATH)?.unwrap_or_default()))
}

/// Waits until corosync and pmxcfs on this node are in the cluster and quorate, and all `peers` are online.
pub fn wait_until_quorate(
    node: &Node,
    cluster: &str,
    peers: &[String],
    deadline: Deadline,
) -> anyhow::Result<ClusterView> {
    let description = format!("this node to be a quorate member of {cluster:?}");
    deadline.wait(node, &description, PMXCFS_POLL_INTERVAL, || {
        let reported = poll_pmxcfs(node, cluster, peers)?;
        // pmxcfs gets its state from corosync, so query corosync only to confirm success or to explain a timeout.
        if matches!(reported, Progress::Pending(_)) && !deadline.is_expired(node) {
            return Ok(reported);
        }
        Ok(match poll_corosync(node)? {
            Progress::Pending(state) => Progress::Pending(state),
            Progress::Done(_) => reported,
        })
    })
}

fn poll_pmxcfs(node: &Node, cluster: &str, peers: &[String]) -> anyhow::Result<Progress<ClusterView>> {
    let Some(members) = pmxcfs::members_if_mounted(node)? else {
        return Ok(Progress::Pending("pmxcfs is not mounted".to_owned()));
    };
    let Some(reported) = members.cluster.as_ref().filter(|reported| reported.name == cluster) else {
        return Ok(Progress::Pending("pmxcfs does not report the cluster yet".to_owned()));
    };
    let online = members.online();
    let missing: Vec<&str> = peers
        .iter()
        .map(String::as_str)
        .filter(|name| !online.iter().any(|online_name| online_name == name))
        .collect();
    if reported.quorate != 1 || !missing.is_empty() {
        return Ok(Progress::Pending(format!(
            "pmxcfs reports quorate: {}, offline nodes: {}",
            reported.quorate == 1,
            if missing.is_empty() { "none".to_owned() } else { missing.join(", ") }
        )));
    }
    Ok(Progress::Done(ClusterView {
        cluster: reported.name.clone(),
        config_version: reported.version,
        members: online,
    }))
}

/// Waits until corosync on this node is quorate, regardless of the state of pmxcfs.
pub fn wait_for_corosync_quorum(node: &Node, deadline: Deadline) -> anyhow::Result<Quorum> {
    deadline.wait(node, "corosync to be quorate", QUORUM_POLL_INTERVAL, || poll_corosync(node))
}

/// Whether pmxcfs on this node reports quorum.
pub fn is_pmxcfs_quorate(node: &Node) -> anyhow::Result<bool> {
    Ok(pmxcfs::members_if_mounted(node)?.is_some_and(|members| members.is_quorate() == Some(true)))
}

fn poll_corosync(node: &Node) -> anyhow::Result<Progress<Quorum>> {
    let Some(status) = quorumtool::query(node, TOOL_TIMEOUT)? else {
        return Ok(Progress::Pending("corosync does not respond".to_owned()));
    };
    let votes = status.quorum;
    let (total, expected) = (votes.total_votes, votes.expected_votes);
    Ok(if votes.quorate {
        Progress::Done(votes)
    } else {
        Progress::Pending(format!("corosync has {total} of {expected} votes and no quorum"))
    })
}

/// Waits until /etc/pve is writable, also for the Proxmox VE tools. Just after pmxcfs starts, it reports quorum some time
/// before it accepts writes.
pub fn wait_until_writable(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    const PROBE: &str = "/etc/pve/priv/lock/sddc-pve-probe";
    deadline.wait(node, "/etc/pve to be writable", PMXCFS_POLL_INTERVAL, || {
        let created = node.create_private_dir("/etc/pve/priv/lock").and_then(|()| {
            // Reading back includes a successful write, which is all that matters here.
            node.read_back(PROBE, node.files().create_dir(PROBE), || Ok(true)).or_else(
                |error| match error.kind() {
                    std::io::ErrorKind::AlreadyExists => Ok(()),
                    _ => Err(explain_write_error(error, PROBE)),
                },
            )?;
            Ok(())
        });
        match created {
            Ok(()) => {
                let _ = node.files().remove_dir(PROBE);
                Ok(poll_local_link(node))
            }
            // Quorum may return, so keep waiting for it. A pmxcfs that rejects all changes with EIO does not recover on
            // its own.
            Err(error) if is_eio(&error) => Err(error),
            Err(error) => Ok(Progress::Pending(format!("{error:#}"))),
        }
    })
}

/// The Proxmox VE tools read quorum from the mode of this link (PVE/Cluster.pm, `check_cfs_quorum`). The kernel caches the
/// mode for a second, so they can still refuse after quorum has returned.
fn poll_local_link(node: &Node) -> Progress<()> {
    match node.files().symlink_metadata("/etc/pve/local") {
        Ok(link) if link.mode & 0o200 != 0 => Progress::Done(()),
        Ok(_) => Progress::Pending("the Proxmox VE tools do not see quorum yet".to_owned()),
        Err(error) => Progress::Pending(format!("cannot read \"/etc/pve/local\": {error}")),
    }
}

fn is_eio(error: &anyhow::Error) -> bool {
    let errno = |cause: &(dyn std::error::Error + 'static)| {
        cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::raw_os_error)
    };
    error.chain().any(|cause| errno(cause) == Some(nix::libc::EIO))
}

/// Returns the fingerprint of the certificate that this node's API should serve.
pub fn own_certificate(node: &Node) -> anyhow::Result<Option<Fingerprint>> {
    api_certificate(node, &names::own_name(node)?)
}

/// Returns the fingerprint of the certificate that a node's API should serve (PVE/Cluster.pm, `get_node_fingerprint`).
pub fn api_certificate(node: &Node, name: &str) -> anyhow::Result<Option<Fingerprint>> {
    for file in ["pveproxy-ssl.pem", "pve-ssl.pem"] {
        if let Some(pem) = node.read(&format!("/etc/pve/nodes/{name}/{file}"))? {
            return Ok(Some(certificate::fingerprint_of_pem(&pem)?.parse()?));
        }
    }
    Ok(None)
}

/// The observed state of this node's API.
#[derive(Clone, Copy, Debug)]
pub struct LocalApi {
    /// The fingerprint of the API certificate.
    pub fingerprint: Fingerprint,
    /// Whether pveproxy denies access to this node, so that the certificate could not be verified.
    is_access_denied: bool,
}

impl fmt::Display for LocalApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_access_denied {
            write!(f, "serves {}", self.fingerprint)
        } else {
            write!(f, "not checked, because {} denies access to this node", pveproxy::FILE)
        }
    }
}

/// Waits until this node's API serves its current certificate.
///
/// For a few seconds after a restart, old workers may still occasionally serve the previous certificate. The next node
/// does not need to wait for them to exit, so that is left to the cluster-wide validation.
pub fn wait_for_api(node: &Node, address: IpAddr, deadline: Deadline) -> anyhow::Result<LocalApi> {
    let expected = own_certificate(node)?.context(
        "this node has no certificate in /etc/pve: run \"pvecm updatecerts --force\" on it and check the output",
    )?;
    let api = LocalApi {
        fingerprint: expected,
        // If pveproxy denies access, the wait could never succeed.
        is_access_denied: !pveproxy::access(node)?.allows_local_connection(address),
    };
    if api.is_access_denied {
        return Ok(api);
    }
    let description = format!("the API on {address} to serve certificate {expected}");
    deadline.wait(node, &description, API_POLL_INTERVAL, || {
        match api::served_certificate(node, address, TOOL_TIMEOUT) {
            Ok(served) if served == expected => Ok(Progress::Done(api)),
            Ok(served) => Ok(Progress::Pending(format!("the API serves {served}"))),
            Err(error) => Ok(Progress::Pending(error.to_string())),
        }
    })
}

/// Returns the IDs of a node's guests, according to the cluster's guest list in pmxcfs.
pub fn guests(node: &Node, name: &str) -> anyhow::Result<Vec<u32>> {
    let guests = all_guests(node)?.remove(name).unwrap_or_default();
    Ok(guests.into_iter().map(|guest| guest.vmid).collect())
}

/// Returns the names of current and former cluster nodes: those that still have a node directory or an entry in the
/// cluster's known_hosts file.
pub fn known_node_names(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let known_hosts = node.pmxcfs().read("/etc/pve/priv/known_hosts")?.unwrap_or_default();
    let hosts = known_hosts.lines().filter_map(|line| line.split_whitespace().next());
    let mut names: BTreeSet<String> = hosts.flat_map(|hosts| hosts.split(',')).map(str::to_owned).collect();
    names.extend(node.pmxcfs().list("/etc/pve/nodes")?);
    Ok(names)
}

/// Returns all guests known to pmxcfs, grouped by the directory in /etc/pve/nodes that holds their configuration.
pub fn all_guests(node: &Node) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    pmxcfs::guests(node)
}

/// Reads the resource mappings, which let guests refer to a device or directory by the same name on all nodes.
pub fn mappings(node: &Node) -> anyhow::Result<Mappings> {
    let read = |file: &str| {
        node.pmxcfs().read(&format!("/etc/pve/mapping/{file}")).map(|text| text.unwrap_or_default())
    };
    Ok(Mappings::parse(&read("pci.cfg")?, &read("usb.cfg")?, &read("directory.cfg")?))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, UnconfirmedWrite};

    use super::*;

    #[test]
    fn corosync_is_queried_only_at_the_deadline_while_pmxcfs_has_no_quorum() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let result = wait_until_quorate(&node, "oracle", &[], Deadline::after(&node, Duration::from_secs(5)));
        assert!(result.unwrap_err().to_string().contains("corosync does not respond"));
        assert_eq!(fake.calls(), ["corosync-quorumtool -s"]);
    }

    #[test]
    fn pmxcfs_is_writable_only_once_the_proxmox_ve_tools_see_quorum() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        fake.machine().looks_read_only_until = Duration::from_secs(9);
        let wait = || wait_until_writable(&node, Deadline::after(&node, Duration::from_secs(5)));
        let error = wait().unwrap_err().to_string();
        assert!(error.contains("the Proxmox VE tools do not see quorum yet"), "{error}");
        wait().unwrap();
    }

    #[test]
    fn pmxcfs_is_writable_once_it_has_reconnected_after_eio() {
        const PROBE: &str = "/etc/pve/priv/lock/sddc-pve-probe";
        for outcome in [UnconfirmedWrite::Applied, UnconfirmedWrite::Lost] {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            let node = fake.node();
            fake.interrupt_creation_of(PROBE, outcome);
            wait_until_writable(&node, Deadline::after(&node, Duration::from_secs(5))).unwrap();
            assert!(!fake.path(PROBE).exists(), "{outcome:?}");
        }
    }
}
