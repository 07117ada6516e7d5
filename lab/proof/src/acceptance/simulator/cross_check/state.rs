//! Puts the lab into a state that the simulator describes, and verifies such a state with the nodes' own tools.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

use super::prediction::{Guest, State};
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::formation::link_networks::without_links;
use crate::lab::Node;
use crate::{independent_check, stop_at_step, wait};

/// Succeeds on a node whose /etc/pve is writable, and whose corosync, if it runs, sees every node that it expects.
const IS_SETTLED: &str = "test -w /etc/pve/local && stat -c %A /etc/pve/nodes | grep -q ^drw && \
    corosync-quorumtool -s | awk '/^Expected votes/ {expected = $3} /^Total votes/ {total = $3} END {exit total != expected}'";
/// How long nodes get to find each other after a fault. Some faults leave a cluster that never settles by itself.
const SETTLING_TIME: Duration = Duration::from_secs(20);
/// Succeeds on a node that has no unfinished operation, can write to /etc/pve, and whose API serves its certificate.
const IS_HEALTHY: &str = r#"set -ex; test -z "$(grep -ls '"state":"running"' /var/lib/sddc-pve/operations/*.json)"
    touch /etc/pve/probe; rm /etc/pve/probe
    openssl verify -CAfile /etc/pve/pve-root-ca.pem /etc/pve/local/pve-ssl.pem
    served=$(timeout 10 openssl s_client -connect localhost:8006 </dev/null 2>/dev/null | openssl x509 -noout -fingerprint)
    test "$served" = "$(openssl x509 -in /etc/pve/local/pve-ssl.pem -noout -fingerprint)""#;
const IS_STANDALONE: &str = "set -ex; test ! -e /etc/pve/corosync.conf; test ! -e /etc/corosync/corosync.conf; \
    test ! -e /etc/corosync/authkey; ! systemctl is-active corosync";

/// Creates the nodes, their guests and their cluster.
pub fn create(ctx: &ScenarioContext<'_>, node_count: usize, state: &State) -> Result<Vec<Node>> {
    let nodes = ctx.fresh(node_count.try_into()?)?;
    for Guest { node, path, config } in &state.guests {
        ctx.lab.write(node.parse()?, path, config.trim_end())?;
    }
    let members = members(state)?;
    if !members.is_empty() {
        let play = ctx.play("site.yml", "form").inventory(inventory(ctx, &members)?);
        play.args(QUICK_ARGS).args(["-e", "pve_firewall_manage=false"]).succeed()?;
    }
    verify(ctx, &nodes, state).context("the lab does not start in the simulator's starting state")?;
    Ok(nodes)
}

/// Writes an inventory of these nodes. Like the simulator's, it specifies no links.
pub fn inventory(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<PathBuf> {
    let path = without_links(ctx)?;
    let is_kept = |line: &&str| {
        let host = line.split(' ').next().and_then(|name| name.parse().ok());
        host.is_none_or(|host| nodes.contains(&host))
    };
    let text = fs::read_to_string(&path)?;
    fs::write(&path, text.lines().filter(is_kept).collect::<Vec<_>>().join("\n"))?;
    Ok(path)
}

/// Waits as a user would before running a playbook again.
pub fn settle(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    nodes.iter().try_for_each(|node| stop_at_step::await_finished(&ctx.lab, *node))?;
    nodes.iter().try_for_each(|node| wait::at_most(&ctx.lab, *node, IS_SETTLED, SETTLING_TIME))
}

/// Verifies the members, their links and configuration, the standalone nodes, and the guests.
pub fn verify(ctx: &ScenarioContext<'_>, nodes: &[Node], state: &State) -> Result<()> {
    let members = members(state)?;
    independent_check::await_healthy(&ctx.lab, &members, state.link_count)?;
    ctx.lab.verify_root_login(nodes, "in this state")?;
    for &node in nodes {
        ctx.wait_until(node, IS_HEALTHY)?;
        if !members.contains(&node) {
            ctx.sh(node, IS_STANDALONE)?;
            continue;
        }
        let conf = ctx.sh(
            node,
            "cmp /etc/pve/corosync.conf /etc/corosync/corosync.conf && cat /etc/pve/corosync.conf",
        )?;
        let expected = (members.len(), members.len() * usize::from(state.link_count), state.config_version);
        let actual = (
            conf.matches("nodeid:").count(),
            conf.matches("_addr:").count(),
            Some(ctx.config_version(node)?),
        );
        ensure_eq(&format!("nodes, addresses and version in corosync.conf on {node}"), &expected, &actual)?;
    }
    for Guest { node, path, config } in &state.guests {
        ensure_eq(path, config, &ctx.sh(node.parse()?, &format!("cat {path}"))?)?;
    }
    Ok(())
}

fn members(state: &State) -> Result<Vec<Node>> {
    state.members.iter().map(|name| name.parse()).collect()
}
