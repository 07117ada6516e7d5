//! Gathers the facts of a node from what is fast and stable: files of pmxcfs and corosync, certificates, and
//! six small programs run side by side. Never `pvesh` or `pvecm`, each of which costs a second or two of Perl.
//!
//! A node that is healthy, whether in a cluster or in none, gives facts without problems; what could not be
//! read on another one is named in `problems` and the rest is reported all the same.

mod address;
mod ha;
mod remnants;
mod room;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::thread;
use std::time::Duration;

use formats::corosync_conf::{AUTHKEY, CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::facts::{
    Certificate, ClusterConfig, ClusterNode, ClusterState, Link, LinkPeer, NodeFacts, Pmxcfs, Quorum,
    Service, UnendedOperation,
};
use formats::pmxcfs::certificate as member_certificate;
use formats::root_keys;
use formats::{certificate, hosts_file, inventory};
use host::Node;
use host::threads::Started;
use tools::cfgtool::{self, LinkStatus};
use tools::{cmapctl, names, network, packages, pmxcfs, pvesm, quorumtool, root_access, services, ssh_keys};

use crate::replicas;

/// Each storage whose server is gone takes some seconds.
const STORAGES: Duration = Duration::from_secs(60);

/// What the six programs said.
struct Answers {
    addresses: anyhow::Result<Vec<formats::facts::Address>>,
    name_addresses: anyhow::Result<Vec<String>>,
    services: anyhow::Result<BTreeMap<String, Service>>,
    quorum: anyhow::Result<Option<quorumtool::QuorumStatus>>,
    links: anyhow::Result<Option<LinkStatus>>,
    config_versions: anyhow::Result<BTreeMap<u32, u64>>,
}

/// All facts of a node. `timeout` is for each program; one that needs it all is a problem of its own.
pub fn gather(node: &Node, timeout: Duration) -> NodeFacts {
    let mut facts = NodeFacts::default();
    let problems = &mut Vec::new();
    facts.hostname = keep(hostname(node), problems);
    facts.node = inventory::node_name(&facts.hostname).to_owned();

    let answers = run_programs(node, &facts.node, timeout);
    let mut unknown = BTreeMap::new();
    facts.addresses = or_default("addresses", answers.addresses, &mut unknown, problems);
    facts.name_addresses = or_default("name_addresses", answers.name_addresses, &mut unknown, problems);
    facts.address = keep(address::own(node, &facts), problems);
    facts.services = or_default("services", answers.services, &mut unknown, problems);
    let status = or_default("quorum", answers.quorum, &mut unknown, problems);
    let qdevice_votes = status.as_ref().and_then(|status| status.qdevice_votes);
    let quorum = status.map(|status| status.quorum);
    let links = or_default("links", answers.links, &mut unknown, problems);
    let versions = or_default("config_versions", answers.config_versions, &mut unknown, problems);
    facts.unknown = unknown;

    facts.machine_id = keep(node.read("/etc/machine-id"), problems).map(|id| id.trim().to_owned());
    let is_member = node.exists("/etc/corosync/corosync.conf");
    let version = if is_member { packages::pve_version_of_member } else { packages::pve_version };
    facts.version = keep(version(node), problems);
    facts.host_keys = keep(ssh_keys::host_keys(node), problems);
    facts.forced_keys = keep(forced_keys(node), problems);
    // Other users may gather facts too, and cannot read root's home directory.
    facts.root_keys = root_access::own_fingerprints(node, &facts.node).unwrap_or_default();
    facts.root_pam_problem = root_access::api_problem(node).ok().flatten().map(str::to_owned);
    read_pmxcfs(node, &mut facts, problems);
    let conf = configuration(node, facts.pmxcfs.mounted);
    facts.cluster_problem = conf.as_ref().err().map(|error| format!("{error:#}"));
    let conf = keep(conf, problems);
    facts.links = links.map(|links| complete(links, &facts.node, conf.as_ref())).unwrap_or_default();
    facts.cluster =
        conf.map(|conf| ClusterConfig { qdevice_votes, ..cluster(node, &conf, quorum.as_ref(), &versions) });
    facts.quorum = quorum;
    facts.memory_available = keep(room::memory(node), problems);
    facts.huge_pages = keep(room::huge_pages(node), problems);
    facts.interfaces = keep(room::interfaces(node), problems);
    facts.hook_scripts = keep(room::hook_scripts(node, &facts.node, timeout), problems);
    facts.processor = keep(room::processor(node), problems);
    facts.cpus = keep(room::cpus(node), problems);
    facts.id_ranges = keep(room::id_ranges(node), problems);
    facts.authkey_bytes = keep(size(node, AUTHKEY), problems);
    if facts.pmxcfs.mounted && facts.cluster.is_none() && !node.exists(SHARED_CONF) {
        // A node in no cluster has nobody else's guests, whatever name they lie below.
        let former = keep(remnants::former_names(node, &facts.node), problems);
        facts.guests.extend(former.into_values().flatten());
    }
    if facts.pmxcfs.mounted {
        facts.ha = or_default("ha", ha::read(node, &facts.node), &mut facts.unknown, problems);
    }
    facts.operation = keep(operation(node), problems);
    facts.remnants = keep(remnants::find(node, &facts), problems);
    facts.state = state(&facts);
    facts.problems = std::mem::take(problems);
    facts
}

/// Whether losing quorum would fence this node.
pub fn is_ha_active(node: &Node, name: &str) -> anyhow::Result<bool> {
    ha::read(node, name).map(|ha| ha.active)
}

/// Adds to the links what knet measured of each, which costs one more program.
pub fn add_latencies(node: &Node, facts: &mut NodeFacts, timeout: Duration) {
    let measured = keep(cmapctl::latencies(node, timeout), &mut facts.problems);
    for link in &mut facts.links {
        for peer in link.peers.iter_mut().filter(|peer| peer.connected) {
            let is_it = |path: &&cmapctl::Latency| (path.nodeid, path.link) == (peer.nodeid, link.number);
            peer.latency = measured.iter().find(is_it).map(|path| path.microseconds);
        }
    }
}

/// Adds what takes seconds, and decides whether guests can come and go: how storages and replicas are.
pub fn add_storages(node: &Node, facts: &mut NodeFacts, timeout: Duration) {
    if !facts.pmxcfs.mounted {
        return;
    }
    facts.storages = keep(pvesm::active(node, timeout.max(STORAGES)).map(Some), &mut facts.problems);
    let stale = replicas::here(node, &facts.node).and_then(|here| replicas::stale(node, &here));
    facts.stale_replicas = keep(stale.map(Some), &mut facts.problems);
}

/// Runs the programs side by side: together they take as long as the slowest, not as their sum.
fn run_programs(node: &Node, name: &str, timeout: Duration) -> Answers {
    thread::scope(|scope| {
        let addresses = node.start(scope, || network::addresses(node, timeout));
        let name_addresses = node.start(scope, || names::resolve(node, name, timeout));
        let quorum = node.start(scope, || quorumtool::query(node, timeout));
        let links = node.start(scope, || cfgtool::query(node, timeout));
        let config_versions = node.start(scope, || cmapctl::config_versions(node, timeout));
        let services = services::query(node, &services::UNITS, timeout);
        Answers {
            addresses: joined(addresses),
            name_addresses: joined(name_addresses),
            services,
            quorum: joined(quorum),
            links: joined(links),
            config_versions: joined(config_versions),
        }
    })
}

fn joined<T>(thread: Started<'_, anyhow::Result<T>>) -> anyhow::Result<T> {
    thread.join().unwrap_or_else(|_| Err(anyhow::anyhow!("a reading thread panicked: please report it")))
}

/// The value, or its default and a problem.
fn keep<T: Default>(result: anyhow::Result<T>, problems: &mut Vec<String>) -> T {
    result.unwrap_or_else(|error| {
        problems.push(format!("{error:#}"));
        T::default()
    })
}

/// The same of a fact that a program or pmxcfs reports, which is noted as not known.
fn or_default<T: Default>(
    fact: &str,
    result: anyhow::Result<T>,
    unknown: &mut BTreeMap<String, String>,
    problems: &mut Vec<String>,
) -> T {
    if let Err(error) = &result {
        unknown.insert(fact.to_owned(), format!("{error:#}"));
    }
    keep(result, problems)
}

/// Of a file that is nobody's to read.
fn size(node: &Node, path: &str) -> anyhow::Result<Option<u64>> {
    match std::fs::metadata(node.path(path)) {
        Ok(found) => Ok(Some(found.len())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(anyhow::anyhow!("can't access {path:?}: {error}")),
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
    let members = keep(members, problems).unwrap_or_default();
    let address =
        members.nodelist.get(&facts.node).and_then(|own| own.ip.clone()).filter(|ip| !ip.is_empty());
    // A mount whose daemon has died can't be listed.
    let in_the_way = if mounted { Vec::new() } else { node.list("/etc/pve").unwrap_or_default() };
    facts.pmxcfs =
        Pmxcfs { mounted, quorate: members.is_quorate(), online: members.online(), address, in_the_way };
    if mounted {
        let mut guests = or_default("guests", pmxcfs::guests(node), &mut facts.unknown, problems);
        facts.guests = guests.remove(&facts.node).unwrap_or_default();
    }

    let own = format!("/etc/pve/nodes/{}", facts.node);
    // pveproxy serves its own certificate where the administrator gave one (PVE/Service/pveproxy.pm).
    for (dir, file) in
        [(own.as_str(), "pveproxy-ssl.pem"), (&own, "pve-ssl.pem"), ("/etc/pve", "pve-root-ca.pem")]
    {
        facts.certificates.extend(keep(read_certificate(node, dir, file), problems));
    }
    let fingerprint = |file: &str| {
        let found = facts.certificates.iter().find(|certificate| certificate.file == file)?;
        Some(found.fingerprint.clone())
    };
    facts.fingerprint = fingerprint("pveproxy-ssl.pem").or_else(|| fingerprint("pve-ssl.pem"));
    facts.ca_fingerprint = fingerprint("pve-root-ca.pem");
}

fn read_certificate(node: &Node, dir: &str, file: &str) -> anyhow::Result<Option<Certificate>> {
    use anyhow::Context;
    let path = format!("{dir}/{file}");
    let Some(pem) = node.read(&path)? else { return Ok(None) };
    let der = certificate::first_of_pem(&pem).with_context(|| format!("cannot read {path:?}"))?;
    let (fingerprint, ends) = (certificate::fingerprint_of_der(&der), certificate::end_of_der(&der));
    Ok(Some(Certificate { file: file.to_owned(), fingerprint, ends }))
}

fn operation(node: &Node) -> anyhow::Result<Option<UnendedOperation>> {
    let journal = operation::unended(node)?;
    Ok(journal.map(|journal| UnendedOperation {
        kind: journal.kind.clone(),
        id: journal.id,
        target: journal.target,
    }))
}

/// The cluster's configuration: that of pmxcfs; corosync's own only where pmxcfs does not run, since beside a
/// running one it is a remnant.
fn configuration(node: &Node, is_mounted: bool) -> anyhow::Result<Option<CorosyncConf>> {
    use anyhow::Context;
    let path = if is_mounted { SHARED_CONF } else { LOCAL_CONF };
    if !is_mounted && !node.exists(AUTHKEY) {
        return Ok(None);
    }
    let text = if is_mounted { node.pmxcfs().read(path)? } else { node.read(path)? };
    text.map(|text| CorosyncConf::parse(&text).with_context(|| format!("cannot read {path:?}"))).transpose()
}

fn cluster(
    node: &Node,
    conf: &CorosyncConf,
    quorum: Option<&Quorum>,
    versions: &BTreeMap<u32, u64>,
) -> ClusterConfig {
    let text = conf.as_read();
    // What keeps these from being read is among the problems already, or a finding of its own.
    let members = pmxcfs::members_if_mounted(node).ok().flatten().unwrap_or_default();
    let hosts = node.read("/etc/hosts").ok().flatten().unwrap_or_default();
    let address = |name: &str| {
        let announced = members.nodelist.get(name).and_then(|member| member.ip.clone());
        let mut known = announced.into_iter().chain(hosts_file::addresses(&hosts, name));
        known.find(|address| address.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback()))
    };
    let nodes = conf.nodes().into_iter().map(|listed| ClusterNode {
        online: quorum.map(|quorum| quorum.members.contains(&listed.nodeid)),
        config_version: versions.get(&listed.nodeid).copied(),
        has_certificate: node.exists(&member_certificate(&listed.name)),
        address: address(&listed.name),
        name: listed.name,
        nodeid: listed.nodeid,
        votes: listed.votes,
        links: listed.links,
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

/// Links as corosync tells them, completed from the configuration: on a single node it reports link 0 only,
/// and old versions name no peers.
fn complete(status: LinkStatus, own: &str, conf: Option<&CorosyncConf>) -> Vec<Link> {
    let mut links = status.links;
    let Some(conf) = conf else { return links };
    for (number, address) in conf.node(own).map(|node| node.links).unwrap_or_default() {
        if !links.iter().any(|link| link.number == number) {
            links.push(Link { number, address, peers: Vec::new() });
        }
    }
    links.sort_by_key(|link| link.number);
    for link in links.iter_mut().filter(|link| link.peers.is_empty()) {
        let verdict = status.verdicts.iter().find(|(number, _)| *number == link.number);
        if let Some((_, connected)) = verdict {
            let word = if *connected { "connected" } else { "disconnected" };
            let others = conf.nodes().into_iter().filter(|node| node.name != own);
            link.peers = others
                .map(|node| LinkPeer {
                    nodeid: node.nodeid,
                    connected: *connected,
                    status: word.to_owned(),
                    latency: None,
                })
                .collect();
        }
    }
    links
}

fn state(facts: &NodeFacts) -> ClusterState {
    // Where corosync could not be asked, pmxcfs is, which hears of it.
    let is_unknown = facts.unknown.contains_key("quorum");
    let is_quorate = is_unknown || facts.quorum.as_ref().is_some_and(|quorum| quorum.quorate);
    let is_separated = facts.remnants.iter().any(|remnant| remnant.id == "pmxcfs-corosync-conf");
    match &facts.cluster {
        _ if facts.version.is_none() => ClusterState::NotInstalled,
        Some(_) if is_separated => ClusterState::Remnants,
        Some(_) if is_quorate && facts.pmxcfs.quorate == Some(true) => ClusterState::Member,
        Some(_) => ClusterState::NoQuorum,
        None if facts.remnants.is_empty() => ClusterState::Standalone,
        None => ClusterState::Remnants,
    }
}

/// Keys that may only run a command on every member, by fingerprint, with the number of their line: those that somebody has set
/// up, not tokens and not what cloud-init wrote.
fn forced_keys(node: &Node) -> anyhow::Result<BTreeMap<String, u32>> {
    let text = node.read(root_keys::SHARED)?.unwrap_or_default();
    let lines = root_keys::lines(&text).into_iter();
    let by_hand = lines.filter(|line| {
        line.command.is_some() && !line.is_cloud_init_refusal() && !root_keys::is_token(line.text)
    });
    Ok(by_hand.filter_map(|line| Some((ssh_keys::fingerprint_of(line.key)?, line.number))).collect())
}

#[cfg(test)]
mod tests;
