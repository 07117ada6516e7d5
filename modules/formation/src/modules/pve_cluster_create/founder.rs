//! Decides whether this node may create the cluster, and with which links. Performs no I/O.
//!
//! Standalone nodes share no state, so they cannot see each other create a cluster. Instead, every node that gets the same
//! results arrives at the same founder.

use formats::corosync_conf::{CorosyncConf, LinkAddress, by_number};
use formats::facts::NodeFacts;
use module_support::session::{links_or_default, own_address};

use super::checked::{CheckedNode, CheckedNodes};
use super::spec::{Args, OtherHost};
use crate::preflight::link_networks::{self, MemberLinks};

/// Returns the reason why the cluster must not be created on this node, such as that a second one of its name could result.
pub(super) fn problem(facts: &NodeFacts, checked: &CheckedNodes, args: &Args) -> Option<String> {
    let own_name = &facts.node;
    let cluster = &args.cluster_name;
    let second_cluster = format!("but this task runs on {own_name}, which would create a second cluster");
    if let Some(member) = checked.nodes.iter().find(|node| node.result.is_member && node.name() != own_name) {
        return Some(format!(
            "{} is already a member of {cluster:?}, {second_cluster}: run it only on a member, for example by putting a \
             member first in the inventory group",
            member.name()
        ));
    }
    if let Some((host, conf)) = other_member(args) {
        let remedy = if conf.node(own_name).is_some() {
            format!(
                "if {own_name} was reinstalled, run sddc.pve.reinstate, and otherwise delegate the task to {host}"
            )
        } else {
            format!("delegate it to {host}, or put a member first in the inventory group")
        };
        return Some(format!("{host} is already a member of {cluster:?}, {second_cluster}: {remedy}"));
    }
    if let Some(host) = &args.other_founder {
        return Some(format!(
            "in this play, {host} creates {cluster:?} or is already a member of it, {second_cluster}: delegate it to \
             {host}, or give separate clusters different names"
        ));
    }
    if args.own_preflight.as_ref().is_some_and(|own| !own.ok) {
        return Some(
            "it has failed the checks of pve_preflight: correct that, and run the play again".to_owned(),
        );
    }
    if args.is_only_founder || checked.find(own_name).is_none() {
        return None;
    }
    // A node with guests cannot join with a token.
    let founder = checked.nodes.iter().find(|node| node.guests().is_some()).or(checked.nodes.first())?.name();
    (founder != own_name).then(|| {
        format!(
            "according to \"preflight_results\", {founder} creates the cluster, {second_cluster}: run it only on \
             {founder}, with delegate_to. To create the cluster on {own_name}, put its result first"
        )
    })
}

/// Returns a host without a preflight result that is in a cluster of the requested name, and its corosync.conf.
fn other_member(args: &Args) -> Option<(&str, CorosyncConf)> {
    args.other_hosts.iter().flatten().find_map(|(host, state)| {
        let OtherHost::CorosyncConf(text) = state else { return None };
        let conf = CorosyncConf::parse(text).ok()?;
        (conf.cluster_name() == Some(&args.cluster_name)).then_some((host.as_str(), conf))
    })
}

/// Describes the hosts that may be members of the cluster, because their state is unknown.
pub(super) fn unknown_hosts(args: &Args) -> Vec<String> {
    let describe = |(host, state): (&String, &OtherHost)| {
        let reason = match state {
            OtherHost::Error(reason) => reason.clone(),
            OtherHost::CorosyncConf(text) => {
                format!("its corosync.conf is invalid: {:#}", CorosyncConf::parse(text).err()?)
            }
        };
        Some(format!(
            "{host} may already be a member of {:?}, but cannot be checked ({reason}): make it reachable, or remove it \
             from the inventory group",
            args.cluster_name
        ))
    };
    args.other_hosts.iter().flatten().filter_map(describe).collect()
}

/// Returns the links of a new cluster's first node. Unless they were specified for it, the node uses the networks that
/// were specified for another node, whose task may be the first to arrive.
pub(super) fn links(
    facts: &NodeFacts,
    checked: &CheckedNodes,
    args: &Args,
) -> Result<Vec<LinkAddress>, Vec<String>> {
    if args.links.as_ref().is_some_and(|links| !links.is_empty()) {
        return Ok(links_or_default(args.links.clone(), facts));
    }
    let own = checked
        .find(&facts.node)
        .map(|own| &own.result.links)
        .or(args.own_preflight.as_ref().map(|own| &own.links));
    let other = checked.nodes.iter().find(|node| !node.result.links.is_empty());
    let mut links = match (own.filter(|links| !links.is_empty()), other) {
        (Some(links), _) => links.clone(),
        (None, Some(other)) => links_like(facts, other)?,
        (None, None) => Vec::new(),
    };
    let address = own_address(facts);
    if links.iter().all(|link| link.number != 0) {
        links.insert(0, LinkAddress { number: 0, address, priority: None });
    }
    Ok(links)
}

fn links_like(facts: &NodeFacts, other: &CheckedNode) -> Result<Vec<LinkAddress>, Vec<String>> {
    let requested = &other.result.links;
    let management_addresses = other.facts.iter().map(own_address).collect();
    let (mut links, gaps) = link_networks::complete(
        facts,
        &[],
        &MemberLinks { links: by_number(requested), management_addresses },
    );
    if !gaps.is_empty() {
        return Err(gaps
            .iter()
            .map(|gap| {
                gap.describe(&facts.node, "its own pve_preflight task, and run the play for this node first")
            })
            .collect());
    }
    for link in &mut links {
        link.priority =
            requested.iter().find(|other| other.number == link.number).and_then(|other| other.priority);
    }
    Ok(links)
}
