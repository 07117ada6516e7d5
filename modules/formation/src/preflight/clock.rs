//! Checks of the clock: its time source, and its offset from the other nodes' clocks.

use std::net::IpAddr;

use formats::finding::Finding;
use observe::clocks;
use tools::time_sync;

use super::Context;

pub(super) fn time_source_reachable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(sources) = time_sync::sources(context.node, context.timeout)? else {
        return Finding::skipped("chrony is not running on this node");
    };
    let hint = "check \"chronyc sources\", configure a reachable server in /etc/chrony, and allow UDP port 123 to that \
         server";
    if sources.is_empty() {
        return match time_sync::query(context.node, context.timeout)? {
            Some(sync) if sync.is_local_reference => {
                Finding::passed("chrony has no time source and uses the node's own clock")
            }
            _ => Finding::warned("chrony has no time source", hint),
        };
    }
    let unreachable: Vec<&str> =
        sources.iter().filter(|source| !source.is_reachable).map(|source| source.name.as_str()).collect();
    match sources.iter().find(|source| source.is_selected) {
        Some(selected) => Finding::passed(format!("chrony uses the time source {}", selected.name)),
        None if unreachable.len() == sources.len() => {
            Finding::warned(format!("no time source responds: {}", unreachable.join(", ")), hint)
        }
        None => Finding::warned("chrony has not selected a time source yet", hint),
    }
}

pub(super) fn clock_matches_peers(context: &Context<'_>) -> anyhow::Result<Finding> {
    let own_index = context
        .requirements
        .nodes
        .iter()
        .position(|node| node.name == context.requirements.own_name)
        .unwrap_or(0);
    let ring = context.requirements.nodes.iter().cycle().skip(own_index + 1);
    let peers: Vec<(&str, IpAddr)> = ring
        .take(context.requirements.nodes.len().saturating_sub(1))
        .filter_map(|peer| Some((peer.name.as_str(), peer.address.parse().ok()?)))
        .collect();
    clocks::compare(context.node, &peers)
}
