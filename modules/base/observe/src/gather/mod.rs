//! Gathers the facts of a node from fast and stable sources: pmxcfs and corosync files, certificates, and six small
//! programs that run concurrently. It never uses `pvesh` or `pvecm`, each of which takes a second or two to start Perl.
//!
//! A healthy node, clustered or not, yields facts without problems. On any other node, whatever could not be read is
//! listed in `problems`, and the remaining facts are still reported.

mod address;
mod capacity;
mod ha;
mod leftovers;
pub mod other_member;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use formats::corosync_conf::{AUTHKEY, ConfNode, CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::facts::{
    Certificate, ClusterConfig, ClusterNode, ClusterState, Link, LinkPeer, NodeFacts, Pmxcfs, Quorum,
    Service, UnfinishedOperation,
};
use formats::network::addresses_equal;
use formats::pmxcfs::certificate_path as member_certificate;
use formats::root_keys;
use formats::{certificate, hosts_file, inventory};
use host::Node;
use serde::{Deserialize, Serialize};
use tools::cfgtool::{self, LinkStatus};
use tools::{
    cmapctl, names, network, packages, pmxcfs, pvesm, quorumtool, root_access, services, ssh_keys, zpool,
};

use crate::replicas;

/// Minimum timeout for querying storages. Each storage whose server is unreachable adds several seconds.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// The results of the programs that [`run_programs`] runs concurrently.
struct ProgramResults {
    addresses: anyhow::Result<(Vec<formats::facts::Address>, Vec<String>)>,
    name_addresses: anyhow::Result<Vec<String>>,
    services: anyhow::Result<BTreeMap<String, Service>>,
    quorum: anyhow::Result<Option<quorumtool::QuorumStatus>>,
    links: anyhow::Result<Option<LinkStatus>>,
    loaded: anyhow::Result<cmapctl::Loaded>,
}

/// Gathers all facts of a node. `timeout` applies to each program, and a program that times out is reported as a
/// problem.
pub fn gather(node: &Node, timeout: Duration) -> NodeFacts {
    let mut facts = NodeFacts::default();
    let problems = &mut Vec::new();
    facts.hostname = or_record_problem(hostname(node), problems);
    facts.node = inventory::node_name(&facts.hostname).to_owned();

    let results = run_programs(node, &facts.node, timeout);
    let mut unknown = BTreeMap::new();
    (facts.addresses, facts.loopback_addresses) =
        or_mark_unknown("addresses", results.addresses, &mut unknown, problems);
    facts.name_addresses = or_mark_unknown("name_addresses", results.name_addresses, &mut unknown, problems);
    facts.address = or_record_problem(address::primary(node, &facts), problems);
    facts.services = or_mark_unknown("services", results.services, &mut unknown, problems);
    let status = or_mark_unknown("quorum", results.quorum, &mut unknown, problems);
    let qdevice_votes = status.as_ref().and_then(|status| status.qdevice_votes);
    let quorum = status.map(|status| status.quorum);
    let links = or_mark_unknown("links", results.links, &mut unknown, problems);
    let loaded = or_mark_unknown("config_versions", results.loaded, &mut unknown, problems);
    facts.unknown = unknown;

    facts.machine_id =
        or_record_problem(node.read("/etc/machine-id"), problems).map(|id| id.trim().to_owned());
    let is_member = node.exists("/etc/corosync/corosync.conf");
    let version = if is_member { packages::pve_version_of_member } else { packages::pve_version };
    facts.version = or_record_problem(version(node), problems);
    facts.host_keys = or_record_problem(ssh_keys::host_keys(node), problems);
    facts.forced_keys = or_record_problem(forced_keys(node), problems);
    // Ignore errors, because non-root users may gather facts too and cannot read root's home directory.
    facts.root_keys = root_access::own_fingerprints(node, &facts.node).unwrap_or_default();
    facts.root_pam_problem = root_access::api_problem(node).ok().flatten().map(str::to_owned);
    read_pmxcfs(node, &mut facts, problems);
    let conf = read_conf(node, facts.pmxcfs.mounted);
    facts.cluster_problem = conf.as_ref().err().map(|error| format!("{error:#}"));
    let conf = or_record_problem(conf, problems);
    facts.links = links.map(|links| complete_links(links, &facts.node, conf.as_ref())).unwrap_or_default();
    facts.cluster = conf
        .map(|conf| ClusterConfig { qdevice_votes, ..cluster_config(node, &conf, quorum.as_ref(), &loaded) });
    facts.quorum = quorum;
    facts.memory_available = or_record_problem(capacity::memory(node), problems);
    facts.huge_pages = or_record_problem(capacity::huge_pages(node), problems);
    facts.interfaces = or_record_problem(capacity::interfaces(node), problems);
    facts.hook_scripts = or_record_problem(capacity::hook_scripts(node, &facts.node, timeout), problems);
    facts.processor = or_record_problem(capacity::processor(node), problems);
    facts.cpus = or_record_problem(capacity::cpus(node), problems);
    facts.id_ranges = or_record_problem(capacity::id_ranges(node), problems);
    facts.authkey_bytes = or_record_problem(file_size(node, AUTHKEY), problems);
    if facts.pmxcfs.mounted && facts.cluster.is_none() && !node.exists(SHARED_CONF) {
        // On a standalone node, guests stored under a former node name belong to this node.
        let former_guests = or_record_problem(leftovers::former_names(node, &facts.node), problems);
        facts.guests.extend(former_guests.into_values().flatten());
    }
    if facts.pmxcfs.mounted {
        facts.ha = or_mark_unknown("ha", ha::read(node, &facts.node), &mut facts.unknown, problems);
    }
    facts.operation = or_record_problem(unfinished_operation(node), problems);
    facts.leftovers = or_record_problem(leftovers::find(node, &facts), problems);
    facts.state = cluster_state(&facts);
    facts.problems = std::mem::take(problems);
    facts
}

/// Gathers only the cluster configuration and the state of its nodes. Returns `None` if this node is not in a cluster.
pub fn cluster(node: &Node, timeout: Duration) -> anyhow::Result<Option<ClusterConfig>> {
    let Some(conf) = crate::shared_conf(node)? else { return Ok(None) };
    let quorum = quorumtool::query(node, timeout)?.map(|status| status.quorum);
    Ok(Some(cluster_config(node, &conf, quorum.as_ref(), &cmapctl::loaded(node, timeout)?)))
}

/// The facts that change when a run creates the cluster or changes its members. Reading them runs no program.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct Revision {
    /// The `config_version` of corosync.conf, if the node is in a cluster.
    pub config_version: Option<u64>,
    /// The kind of the unfinished operation, if there is one.
    pub operation: Option<String>,
}

impl Revision {
    /// Reads the revision. Like [`gather`], it omits what cannot be read.
    pub fn read(node: &Node) -> Self {
        let conf = read_conf(node, node.is_pmxcfs_mounted()).ok().flatten();
        Self {
            config_version: conf.map(|conf| conf.config_version().unwrap_or(0)),
            operation: unfinished_operation(node).ok().flatten().map(|operation| operation.kind),
        }
    }
}

impl From<&NodeFacts> for Revision {
    fn from(facts: &NodeFacts) -> Self {
        Self {
            config_version: facts.cluster.as_ref().map(|cluster| cluster.config_version),
            operation: facts.operation.as_ref().map(|operation| operation.kind.clone()),
        }
    }
}

/// Whether losing quorum would fence this node.
pub fn is_ha_active(node: &Node, name: &str) -> anyhow::Result<bool> {
    ha::read(node, name).map(|ha| ha.active)
}

/// Adds the latencies measured by knet to the links. This runs one additional program.
pub fn add_latencies(node: &Node, facts: &mut NodeFacts, timeout: Duration) {
    let measured = or_record_problem(cmapctl::latencies(node, timeout), &mut facts.problems);
    for link in &mut facts.links {
        for peer in link.peers.iter_mut().filter(|peer| peer.connected) {
            let matches_peer =
                |latency: &&cmapctl::Latency| (latency.nodeid, latency.link) == (peer.nodeid, link.number);
            peer.latency = measured.iter().find(matches_peer).map(|latency| latency.microseconds);
        }
    }
}

/// Adds the status of storages and replicas, which determines whether guests can migrate. This takes several seconds.
pub fn add_storages(node: &Node, facts: &mut NodeFacts, timeout: Duration) {
    if !facts.pmxcfs.mounted {
        return;
    }
    facts.storages =
        or_record_problem(pvesm::active(node, timeout.max(STORAGE_TIMEOUT)).map(Some), &mut facts.problems);
    add_replicas(node, facts);
    facts.zfs_problems = or_record_problem(zpool::risks(node).map(Some), &mut facts.problems);
}

/// Adds the status of the replicas of this node's guests.
pub fn add_replicas(node: &Node, facts: &mut NodeFacts) {
    let stale = replicas::local(node, &facts.node).and_then(|jobs| replicas::stale(node, &jobs));
    facts.stale_replicas = or_record_problem(stale.map(Some), &mut facts.problems);
}

/// Runs the programs concurrently, so that the total time is that of the slowest one.
fn run_programs(node: &Node, name: &str, timeout: Duration) -> ProgramResults {
    let addresses = || network::addresses_and_loopback(node, timeout);
    let name_addresses = || names::resolve(node, name, timeout);
    let services = || services::query(node, &services::UNITS, timeout);
    let membership = || node.join(|| quorumtool::query(node, timeout), || cfgtool::query(node, timeout));
    let (((addresses, name_addresses), services), ((quorum, links), loaded)) = node.join(
        || node.join(|| node.join(addresses, name_addresses), services),
        || node.join(membership, || cmapctl::loaded(node, timeout)),
    );
    ProgramResults { addresses, name_addresses, services, quorum, links, loaded }
}

/// Returns the value. On error, records a problem and returns the default.
fn or_record_problem<T: Default>(result: anyhow::Result<T>, problems: &mut Vec<String>) -> T {
    result.unwrap_or_else(|error| {
        problems.push(format!("{error:#}"));
        T::default()
    })
}

/// Like [`or_record_problem`], but also marks the fact as unknown. Used for facts that a program or pmxcfs reports.
fn or_mark_unknown<T: Default>(
    fact: &str,
    result: anyhow::Result<T>,
    unknown: &mut BTreeMap<String, String>,
    problems: &mut Vec<String>,
) -> T {
    if let Err(error) = &result {
        unknown.insert(fact.to_owned(), format!("{error:#}"));
    }
    or_record_problem(result, problems)
}

/// Returns the size of a file without reading it, since its content is secret.
fn file_size(node: &Node, path: &str) -> anyhow::Result<Option<u64>> {
    match node.files().metadata(path) {
        Ok(metadata) => Ok(Some(metadata.len)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(anyhow::anyhow!("cannot access {path:?}: {error}")),
    }
}

fn hostname(node: &Node) -> anyhow::Result<String> {
    let name = node.read("/proc/sys/kernel/hostname")?.unwrap_or_default().trim().to_owned();
    anyhow::ensure!(!name.is_empty(), "the node has no host name: see /proc/sys/kernel/hostname");
    Ok(name)
}

fn read_pmxcfs(node: &Node, facts: &mut NodeFacts, problems: &mut Vec<String>) {
    let members = pmxcfs::members_if_mounted(node);
    let mounted = members.as_ref().map_or_else(|_| node.is_pmxcfs_mounted(), Option::is_some);
    let members = or_record_problem(members, problems).unwrap_or_default();
    let address =
        members.nodelist.get(&facts.node).and_then(|member| member.ip.clone()).filter(|ip| !ip.is_empty());
    // Ignore errors, because a mount whose daemon has died cannot be listed.
    let blocking_files = if mounted { Vec::new() } else { node.list("/etc/pve").unwrap_or_default() };
    facts.pmxcfs =
        Pmxcfs { mounted, quorate: members.is_quorate(), online: members.online(), address, blocking_files };
    if mounted {
        let mut guests = or_mark_unknown("guests", pmxcfs::guests(node), &mut facts.unknown, problems);
        facts.guests = guests.remove(&facts.node).unwrap_or_default();
    }

    let node_dir = format!("/etc/pve/nodes/{}", facts.node);
    // pveproxy prefers a custom certificate if the administrator has installed one (PVE/Service/pveproxy.pm).
    for (dir, file) in
        [(node_dir.as_str(), "pveproxy-ssl.pem"), (&node_dir, "pve-ssl.pem"), ("/etc/pve", "pve-root-ca.pem")]
    {
        facts.certificates.extend(or_record_problem(read_certificate(node, dir, file), problems));
    }
    let fingerprint = |file: &str| {
        let entry = facts.certificates.iter().find(|certificate| certificate.file == file)?;
        Some(entry.fingerprint.clone())
    };
    facts.fingerprint = fingerprint("pveproxy-ssl.pem").or_else(|| fingerprint("pve-ssl.pem"));
    facts.ca_fingerprint = fingerprint("pve-root-ca.pem");
    // A CA certificate that cannot be read has been recorded as a problem above.
    let ca = node.read(crate::node_certificate::CA_CERTIFICATE).ok().flatten();
    let ca = ca.and_then(|pem| certificate::first_der_in_pem(&pem).ok());
    facts.ca_key_digest = ca.map(|der| certificate::key_digest(&der));
}

fn read_certificate(node: &Node, dir: &str, file: &str) -> anyhow::Result<Option<Certificate>> {
    use anyhow::Context;
    let path = format!("{dir}/{file}");
    let Some(pem) = node.read(&path)? else { return Ok(None) };
    let der = certificate::first_der_in_pem(&pem).with_context(|| format!("cannot read {path:?}"))?;
    let (fingerprint, expires) = (certificate::fingerprint_of_der(&der), certificate::expiry_of_der(&der));
    Ok(Some(Certificate { file: file.to_owned(), fingerprint, expires }))
}

fn unfinished_operation(node: &Node) -> anyhow::Result<Option<UnfinishedOperation>> {
    let journal = operation::unfinished(node)?;
    Ok(journal.map(|journal| UnfinishedOperation {
        kind: journal.kind.clone(),
        id: journal.id,
        target: journal.target,
    }))
}

/// Reads the cluster configuration from pmxcfs. The local corosync.conf is used only if pmxcfs is not running, because
/// otherwise a local file without a shared one is a leftover.
fn read_conf(node: &Node, is_mounted: bool) -> anyhow::Result<Option<CorosyncConf>> {
    use anyhow::Context;
    let path = if is_mounted { SHARED_CONF } else { LOCAL_CONF };
    if !is_mounted && !node.exists(AUTHKEY) {
        return Ok(None);
    }
    let text = if is_mounted { node.pmxcfs().read(path)? } else { node.read(path)? };
    text.map(|text| CorosyncConf::parse(&text).with_context(|| format!("cannot read {path:?}"))).transpose()
}

fn cluster_config(
    node: &Node,
    conf: &CorosyncConf,
    quorum: Option<&Quorum>,
    loaded: &cmapctl::Loaded,
) -> ClusterConfig {
    let text = conf.render_or_original();
    // Errors from reading these files are already listed as problems, or are reported by a separate check.
    let members = pmxcfs::members_if_mounted(node).ok().flatten().unwrap_or_default();
    let hosts = node.read("/etc/hosts").ok().flatten().unwrap_or_default();
    let address = |name: &str| {
        let announced = members.nodelist.get(name).and_then(|member| member.ip.clone());
        let mut candidates = announced.into_iter().chain(hosts_file::addresses(&hosts, name));
        candidates.find(|address| address.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback()))
    };
    let is_online = |configured: &ConfNode| quorum.map(|quorum| quorum.members.contains(&configured.nodeid));
    // Without quorum, pmxcfs does not keep its list of online nodes up to date.
    let is_offline_in_pmxcfs = |name: &str| {
        members.is_quorate() == Some(true)
            && members.nodelist.get(name).is_some_and(|member| member.online == 0)
    };
    let stale_links = |configured: &ConfNode| {
        let mut links = loaded.addresses.get(&configured.name).cloned().unwrap_or_default();
        links.retain(|number, running| {
            configured.links.get(number).is_some_and(|address| !addresses_equal(address, running))
        });
        links
    };
    let nodes = conf.nodes().into_iter().map(|configured| ClusterNode {
        online: is_online(&configured),
        lacks_pmxcfs: is_online(&configured) == Some(true)
            && is_offline_in_pmxcfs(&configured.name)
            && !conf.has_duplicate_id(&configured.name),
        stale_links: stale_links(&configured),
        config_version: loaded.config_versions.get(&configured.nodeid).copied(),
        has_certificate: node.exists(&member_certificate(&configured.name)),
        address: address(&configured.name),
        name: configured.name,
        nodeid: configured.nodeid,
        votes: configured.votes,
        links: configured.links,
    });
    ClusterConfig {
        name: conf.cluster_name().unwrap_or_default().to_owned(),
        config_version: conf.config_version().unwrap_or(0),
        digest: certificate::digest(text.as_bytes()),
        nodes: nodes.collect(),
        qdevice: conf.has_qdevice(),
        qdevice_host: conf.qdevice_host().map(str::to_owned),
        qdevice_votes: None,
        qdevice_paused: node
            .read(host::paths::QDEVICE_PAUSED)
            .ok()
            .flatten()
            .map(|host| host.trim().to_owned()),
        text,
    }
}

/// Completes the links that corosync reports with data from the configuration. On a single node corosync reports only
/// link 0, and old versions do not list peers.
fn complete_links(status: LinkStatus, own_name: &str, conf: Option<&CorosyncConf>) -> Vec<Link> {
    let mut links = status.links;
    let Some(conf) = conf else { return links };
    for (number, address) in conf.node(own_name).map(|node| node.links).unwrap_or_default() {
        if !links.iter().any(|link| link.number == number) {
            links.push(Link { number, address, peers: Vec::new() });
        }
    }
    links.sort_by_key(|link| link.number);
    for link in links.iter_mut().filter(|link| link.peers.is_empty()) {
        let link_state = status.link_states.iter().find(|(number, _)| *number == link.number);
        if let Some((_, connected)) = link_state {
            let status_text = if *connected { "connected" } else { "disconnected" };
            let peers = conf.nodes().into_iter().filter(|node| node.name != own_name);
            link.peers = peers
                .map(|node| LinkPeer {
                    nodeid: node.nodeid,
                    connected: *connected,
                    status: status_text.to_owned(),
                    latency: None,
                })
                .collect();
        }
    }
    links
}

fn cluster_state(facts: &NodeFacts) -> ClusterState {
    // If corosync could not be queried, rely on pmxcfs, which gets its quorum state from corosync.
    let is_unknown = facts.unknown.contains_key("quorum");
    let is_quorate = is_unknown || facts.quorum.as_ref().is_some_and(|quorum| quorum.quorate);
    let is_separated = facts.leftovers.iter().any(|leftover| leftover.id == "pmxcfs-corosync-conf");
    match &facts.cluster {
        _ if facts.version.is_none() => ClusterState::NotInstalled,
        Some(_) if is_separated => ClusterState::Leftovers,
        Some(_) if is_quorate && facts.pmxcfs.quorate == Some(true) => ClusterState::Member,
        Some(_) => ClusterState::NoQuorum,
        None if facts.leftovers.is_empty() => ClusterState::Standalone,
        None => ClusterState::Leftovers,
    }
}

/// Maps the fingerprint of each cluster-wide authorised key that has a forced command to its line number. Only
/// manually added keys are included, not tokens or entries written by cloud-init.
fn forced_keys(node: &Node) -> anyhow::Result<BTreeMap<String, u32>> {
    let text = node.read(root_keys::SHARED)?.unwrap_or_default();
    let lines = root_keys::effective_lines(&text).into_iter();
    let manual = lines.filter(|line| {
        line.command.is_some() && !line.is_cloud_init_disable_root() && !root_keys::is_token(line.text)
    });
    Ok(manual.filter_map(|line| Some((ssh_keys::fingerprint_of(line.key)?, line.number))).collect())
}

#[cfg(test)]
mod tests;
