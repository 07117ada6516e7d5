//! Verifies the outcome of a play with corosync's own tools and the files on the nodes.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::play::Run;
use crate::independent_check::{self, LIST_CLUSTER_FILES};
use crate::lab::Node;
use crate::lab::layout::Link;

/// The files that `pve_cluster_validate` rewrites in every run.
const VALIDATION_FILES: &str = "/etc/pve/priv/sddc-pve-seen/";
/// Lists join locks and tokens.
const LIST_LEFTOVERS: &str = "cat /etc/pve/user.cfg /etc/pve/priv/authorized_keys /root/.ssh/authorized_keys \
                              | grep -e sddc-pve-join -e sddc-pve-token; true";

/// What a run must end with. A cluster is given by its members' numbers and the network of each link.
pub(super) enum Outcome {
    /// The run succeeds, the cluster is healthy, and no token is left.
    Cluster(&'static [u8], &'static [Link]),
    /// The run fails with this message, but the cluster is healthy.
    Incomplete(&'static [u8], &'static [Link], &'static str),
    /// The run succeeds and changes nothing.
    Unchanged,
    /// The run fails with this message and changes nothing.
    Refused(&'static str),
    /// The fastest host decides which nodes are members, if any.
    AtMostOneCluster(&'static [Link]),
}

/// Runs a play, and fails unless it has this outcome.
pub(super) fn verify(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    outcome: &Outcome,
    play: impl FnOnce() -> Result<Run>,
) -> Result<()> {
    let numbered = |numbers: &[u8]| -> Vec<Node> {
        nodes.iter().copied().filter(|node| numbers.contains(&node.number())).collect()
    };
    match *outcome {
        Outcome::Cluster(numbers, links) => {
            ensure_success(&play()?)?;
            ensure_one_cluster(ctx, nodes, &numbered(numbers), links)?;
            for node in nodes {
                ensure_eq(
                    &format!("join locks and tokens on {node}"),
                    &"",
                    &ctx.sh(*node, LIST_LEFTOVERS)?.trim(),
                )?;
            }
            Ok(())
        }
        Outcome::Incomplete(numbers, links, message) => {
            let run = play()?;
            ensure_one_cluster(ctx, nodes, &numbered(numbers), links)?;
            ensure_refused(&run, &[message])
        }
        Outcome::Unchanged => ensure_success(&run_without_changes(ctx, nodes, play)?),
        Outcome::Refused(message) => ensure_refused(&run_without_changes(ctx, nodes, play)?, &[message]),
        Outcome::AtMostOneCluster(links) => {
            play()?;
            ensure_one_cluster(ctx, nodes, &members(ctx, nodes)?, links)
        }
    }
}

/// Returns the nodes that have any of a cluster's files.
pub(super) fn members(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<Vec<Node>> {
    let mut members = Vec::new();
    for node in nodes {
        if !ctx.sh(*node, LIST_CLUSTER_FILES)?.trim().is_empty() {
            members.push(*node);
        }
    }
    Ok(members)
}

fn ensure_success(run: &Run) -> Result<()> {
    ensure!(run.is_success, "the play failed: {}", run.messages());
    Ok(())
}

fn run_without_changes(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    play: impl FnOnce() -> Result<Run>,
) -> Result<Run> {
    let before = ctx.baseline(nodes)?;
    let run = play()?;
    ctx.ensure_unchanged_except(&before, &["/root/.ansible", VALIDATION_FILES])?;
    Ok(run)
}

/// Verifies that the expected nodes form one healthy cluster on these networks, and that all others are standalone.
fn ensure_one_cluster(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    expected: &[Node],
    links: &[Link],
) -> Result<()> {
    ensure_eq("nodes with a cluster's files", &expected.to_vec(), &members(ctx, nodes)?)?;
    let addresses = |node: &Node| (node.name(), links.iter().map(|link| node.address(*link)).collect());
    let node_list: BTreeMap<String, Vec<String>> = expected.iter().map(addresses).collect();
    for node in expected {
        let running = parse_node_list(&ctx.sh(*node, "corosync-cmapctl nodelist.node.")?);
        ensure_eq(&format!("the node list of corosync on {node}"), &node_list, &running)?;
    }
    independent_check::await_healthy(&ctx.lab, expected, links.len().try_into()?).map(drop)
}

/// Returns the link addresses of each node in the output of `corosync-cmapctl`, which sorts its keys.
fn parse_node_list(text: &str) -> BTreeMap<String, Vec<String>> {
    let mut nodes = BTreeMap::<String, Vec<String>>::new();
    let mut name = "";
    for (key, value) in text.lines().filter_map(|line| line.split_once(" (str) = ")) {
        if key.ends_with(".name") {
            name = value;
        } else if key.ends_with("_addr") {
            nodes.entry(name.to_owned()).or_default().push(value.to_owned());
        }
    }
    nodes
}
