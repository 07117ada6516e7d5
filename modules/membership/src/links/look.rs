//! The links as the corosync of every member runs them, which is not always what corosync.conf says. The others are asked over the
//! ssh that Proxmox VE has between members.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{ConfNode, CorosyncConf, Links};
use formats::facts::Link;
use formats::network::addresses_equal;
use host::Node;
use observe::membership_state::MembershipState;
use tools::{cfgtool, cmapctl, member_ssh, names};

use super::order::Running;

const TOOL_TIMEOUT: Duration = Duration::from_secs(15);

/// What runs on a cluster whose members are all online.
pub struct Seen {
    /// corosync.conf as pmxcfs has it.
    pub conf: CorosyncConf,
    /// The links.
    pub running: Running,
    /// Whether corosync has rejected that file, as it does one with another address on a link.
    pub is_rejected: bool,
    /// Each direction that is not connected, in words, with its link.
    pub gaps: Vec<(u8, String)>,
}

/// Asks all members; an error where one is offline, or they differ.
pub fn look(node: &Node, cluster_name: &str) -> anyhow::Result<Seen> {
    let conf =
        observe::shared_conf(node)?.context("this node is not in a cluster: run sddc.pve.site first")?;
    let name = conf.cluster_name().unwrap_or_default();
    ensure!(
        name == cluster_name,
        "this node is in cluster {name:?}, not {cluster_name:?}: correct cluster_name"
    );
    let transport = conf.totem().and_then(|totem| totem.value("transport")).unwrap_or("knet");
    ensure!(
        transport == "knet",
        "corosync's transport is {transport}, and only the links of knet change while it runs"
    );
    let MembershipState { nodes, online, is_quorate, .. } = MembershipState::query(node, &conf)?;
    let offline = Vec::from_iter(
        nodes.iter().map(|listed| listed.name.as_str()).filter(|name| !online.contains(*name)),
    );
    ensure!(
        offline.is_empty() && is_quorate,
        "{} not online, and would miss the change: bring all members up first (sddc.pve.recover)",
        offline.join(", ")
    );
    let versions = Vec::from_iter(cmapctl::config_versions(node, TOOL_TIMEOUT)?.into_values());
    ensure!(
        versions.len() == nodes.len() && versions.iter().all(|version| *version == versions[0]),
        "the members run with different versions of corosync.conf: run sddc.pve.recover"
    );
    let is_rejected = Some(versions[0]) != conf.config_version();
    let written = conf.cluster_links();
    // Alone, corosync reports link 0 only.
    if nodes.len() == 1 {
        let running = Running { working: written.keys().copied().collect(), links: written };
        return Ok(Seen { conf, running, is_rejected, gaps: Vec::new() });
    }
    let (own, mut links, mut gaps) = (names::own_name(node)?, Links::new(), Vec::new());
    for member in &nodes {
        for link in ask(node, &own, &member.name)? {
            gaps.extend(unreached(&link, member, &nodes).map(|gap| (link.number, gap)));
            let whole = links.entry(link.number).or_default();
            let written = written.get(&link.number);
            whole.settings = written.map(|written| written.settings.clone()).unwrap_or_default();
            // As the file spells it.
            let spelt = written.and_then(|written| written.addresses.get(&member.name));
            let address =
                spelt.filter(|spelt| addresses_equal(spelt, &link.address)).cloned().unwrap_or(link.address);
            whole.addresses.insert(member.name.clone(), address);
        }
    }
    ensure!(
        links.values().all(|link| link.addresses.len() == nodes.len()),
        "the members run with different links: run sddc.pve.recover"
    );
    let working =
        links.keys().copied().filter(|number| gaps.iter().all(|(link, _)| link != number)).collect();
    Ok(Seen { conf, running: Running { links, working }, is_rejected, gaps })
}

fn ask(node: &Node, own: &str, name: &str) -> anyhow::Result<Vec<Link>> {
    if name == own {
        return Ok(cfgtool::query(node, TOOL_TIMEOUT)?
            .context("corosync does not answer on this node")?
            .links);
    }
    let output = member_ssh::run(node, name, &["corosync-cfgtool", "-s"], TOOL_TIMEOUT)?;
    let status = cfgtool::parse_status(&output.stdout);
    let fault = || format!("can't ask {name} for its links over ssh ({}): run sddc.pve.trust", output.tail());
    Ok(status.with_context(fault)?.links)
}

fn unreached(link: &Link, member: &ConfNode, nodes: &[ConfNode]) -> Option<String> {
    let is_reached = |other: &&ConfNode| {
        other.nodeid == member.nodeid
            || link.peers.iter().any(|peer| peer.nodeid == other.nodeid && peer.connected)
    };
    let names =
        Vec::from_iter(nodes.iter().filter(|other| !is_reached(other)).map(|other| other.name.as_str()));
    (!names.is_empty()).then(|| format!("{} does not reach {}", member.name, names.join(", ")))
}
