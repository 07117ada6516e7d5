//! Queries the links that corosync actually uses on each member, which can differ from corosync.conf. Other members are
//! queried over the SSH access that Proxmox VE sets up between members.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::{ConfNode, CorosyncConf, Links};
use formats::facts::Link;
use formats::network::addresses_equal;
use host::Node;
use observe::membership_state::MembershipState;
use tools::{cfgtool, cmapctl, member_ssh, names};

use super::order::ActiveLinks;

const TOOL_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of the links in a cluster whose members are all online.
pub struct LinkStatus {
    /// The contents of /etc/pve/corosync.conf.
    pub conf: CorosyncConf,
    /// The links that corosync is using.
    pub running: ActiveLinks,
    /// Whether corosync has rejected /etc/pve/corosync.conf, which it does if the address of a link has changed.
    pub is_rejected: bool,
    /// The link number and a description for each member that cannot reach all other members on that link.
    pub failures: Vec<(u8, String)>,
}

/// Queries the links of all members. Fails if a member is offline or the members disagree.
pub fn inspect(node: &Node, cluster_name: &str) -> anyhow::Result<LinkStatus> {
    let conf =
        observe::shared_conf(node)?.context("this node is not in a cluster: run sddc.pve.site first")?;
    let name = conf.cluster_name().unwrap_or_default();
    ensure!(
        name == cluster_name,
        "this node is in cluster {name:?}, not {cluster_name:?}: correct the option \"cluster_name\""
    );
    if let Some(problem) = super::transport_problem(&conf) {
        bail!(problem);
    }
    let MembershipState { nodes, online, is_quorate, .. } = MembershipState::query(node, &conf)?;
    let offline: Vec<_> = nodes
        .iter()
        .map(|conf_node| conf_node.name.as_str())
        .filter(|name| !online.contains(*name))
        .collect();
    ensure!(
        offline.is_empty(),
        "offline members ({}) would miss the change: bring all members online first (see sddc.pve.recover)",
        offline.join(", ")
    );
    ensure!(is_quorate, "the cluster has no quorum: run sddc.pve.recover");
    super::ensure_deliverable(node)?;
    let versions: Vec<_> = cmapctl::loaded(node, TOOL_TIMEOUT)?.config_versions.into_values().collect();
    ensure!(
        versions.len() == nodes.len() && versions.iter().all(|version| *version == versions[0]),
        "the members are running different versions of corosync.conf: run sddc.pve.recover"
    );
    let is_rejected = Some(versions[0]) != conf.config_version();
    let configured = conf.cluster_links();
    // In a single-node cluster, corosync only reports link 0.
    if nodes.len() == 1 {
        let running = ActiveLinks { working: configured.keys().copied().collect(), links: configured };
        return Ok(LinkStatus { conf, running, is_rejected, failures: Vec::new() });
    }
    let (own_name, mut links, mut failures) = (names::own_name(node)?, Links::new(), Vec::new());
    for member in &nodes {
        for link in query_links(node, &own_name, &member.name)? {
            failures.extend(unreachable_peers(&link, member, &nodes).map(|failure| (link.number, failure)));
            let cluster_link = links.entry(link.number).or_default();
            let configured_link = configured.get(&link.number);
            cluster_link.settings =
                configured_link.map(|existing| existing.settings.clone()).unwrap_or_default();
            // Keep the notation that corosync.conf uses for the address.
            let configured_address =
                configured_link.and_then(|existing| existing.addresses.get(&member.name));
            let address = configured_address
                .filter(|configured_address| addresses_equal(configured_address, &link.address))
                .cloned()
                .unwrap_or(link.address);
            cluster_link.addresses.insert(member.name.clone(), address);
        }
    }
    ensure!(
        links.values().all(|link| link.addresses.len() == nodes.len()),
        "the members are using different links: run sddc.pve.recover"
    );
    let working =
        links.keys().copied().filter(|number| failures.iter().all(|(link, _)| link != number)).collect();
    Ok(LinkStatus { conf, running: ActiveLinks { links, working }, is_rejected, failures })
}

fn query_links(node: &Node, own_name: &str, name: &str) -> anyhow::Result<Vec<Link>> {
    if name == own_name {
        return Ok(cfgtool::query(node, TOOL_TIMEOUT)?
            .context("corosync does not respond on this node")?
            .links);
    }
    let output = member_ssh::run(node, name, &["corosync-cfgtool", "-s"], TOOL_TIMEOUT)?;
    let status = cfgtool::parse_status(&output.stdout);
    let message = || {
        format!(
            "cannot query the links of {name} over SSH ({}): run sddc.pve.check to find the cause",
            output.tail()
        )
    };
    Ok(status.with_context(message)?.links)
}

fn unreachable_peers(link: &Link, member: &ConfNode, nodes: &[ConfNode]) -> Option<String> {
    let is_reachable = |other: &&ConfNode| {
        other.nodeid == member.nodeid
            || link.peers.iter().any(|peer| peer.nodeid == other.nodeid && peer.connected)
    };
    let names: Vec<_> =
        nodes.iter().filter(|other| !is_reachable(other)).map(|other| other.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("{} cannot reach {}", member.name, names.join(", ")))
}
