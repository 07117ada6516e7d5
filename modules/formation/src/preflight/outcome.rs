//! Checks of conditions that the validation after a join requires and that the join does not establish. On a member,
//! they apply only if a node is about to join. A check has the same ID as the validation's, if there is one.

use std::time::Duration;

use formats::facts::Link;
use formats::finding::Finding;
use host::{Deadline, Progress};
use observe::node_certificate;
use observe::node_certificate::CA_REMEDY;
use tools::cfgtool;
use tools::services::required_units;

use super::cluster::IN_TRANSITION;
use super::membership::has_joining_nodes;
use super::{Context, Purpose};

/// How long a link may take to come up, because a member may have joined or started only seconds ago.
const LINK_TIMEOUT: Duration = Duration::from_secs(10);
/// The kinds of operation that are part of forming a cluster. A run waits for them or recovers them.
const FORMING_OPERATIONS: [&str; 4] = ["create", "join", "admit", "withdraw"];
const NO_JOIN: &str = "no node is about to join";

pub(super) fn ca_usable(context: &Context<'_>) -> anyhow::Result<Finding> {
    if context.purpose == Purpose::Join {
        return Finding::skipped("the join replaces this node's CA");
    }
    if !has_joining_nodes(context) {
        return Finding::skipped(NO_JOIN);
    }
    if !context.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    match node_certificate::ca_problem(context.node, 0, context.timeout)? {
        Some(problem) => Finding::failed(problem, CA_REMEDY),
        None => Finding::passed("the CA can issue certificates"),
    }
}

pub(super) fn services_enabled(context: &Context<'_>) -> anyhow::Result<Finding> {
    let facts = context.facts;
    if facts.version.is_none() {
        return Finding::skipped("Proxmox VE is not installed");
    }
    if facts.is_in_transition() {
        return Finding::skipped(IN_TRANSITION);
    }
    if context.purpose == Purpose::Member && !has_joining_nodes(context) {
        return Finding::skipped(NO_JOIN);
    }
    facts.ensure_known(&["services"])?;
    // The plan and other checks cover a stopped pmxcfs or corosync, and a join restarts the API of the joining node.
    let must_run = |unit: &str| match unit {
        "pve-cluster" | "corosync" => false,
        "pvedaemon" | "pveproxy" => context.purpose != Purpose::Join,
        _ => true,
    };
    let mut problems = Vec::new();
    let mut units = Vec::new();
    for unit in required_units(&facts.services) {
        let state = facts.services.get(unit).cloned().unwrap_or_default();
        // A unit that is starting or reloading is not a problem.
        if must_run(unit) && ["inactive", "failed"].contains(&state.active.as_str()) {
            problems.push(format!("{unit} is not running"));
        } else if !state.is_enabled() {
            problems.push(format!("{unit} does not start at boot"));
        } else {
            continue;
        }
        units.push(unit);
    }
    if problems.is_empty() {
        return Finding::passed("the cluster services start at boot");
    }
    Finding::failed(
        problems.join("; "),
        format!("on that node, run systemctl enable --now {}", units.join(" ")),
    )
}

pub(super) fn links_connected(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(cluster) = context.facts.cluster.as_ref().filter(|_| context.purpose == Purpose::Member) else {
        return Finding::skipped("the node is not a member yet");
    };
    if !has_joining_nodes(context) {
        return Finding::skipped(NO_JOIN);
    }
    let describe_down_links = |links: &[Link]| {
        let mut problems = Vec::new();
        for link in links {
            let is_down =
                |nodeid: u32| link.peers.iter().any(|peer| peer.nodeid == nodeid && !peer.connected);
            let members =
                cluster.nodes.iter().filter(|member| member.online == Some(true) && is_down(member.nodeid));
            problems.extend(members.map(|member| format!("link {} to {} is down", link.number, member.name)));
        }
        problems
    };
    let node = context.node;
    let deadline = Deadline::after(node, LINK_TIMEOUT);
    let problems = deadline.wait(node, "the links to come up", Duration::from_secs(1), || {
        let problems = describe_down_links(&cfgtool::query(node, context.timeout)?.unwrap_or_default().links);
        Ok(if problems.is_empty() || deadline.is_expired(node) {
            Progress::Done(problems)
        } else {
            Progress::Pending(problems.join("; "))
        })
    })?;
    if problems.is_empty() {
        return Finding::passed("no link to an online member is down");
    }
    Finding::failed(
        problems.join("; "),
        "repair the link first: check its cables and switches, and allow UDP ports 5405 to 5412 between the nodes",
    )
}

/// Checks that a member has no unfinished operation that would still be unfinished after the joins.
pub(super) fn no_unfinished_operation(context: &Context<'_>) -> anyhow::Result<Finding> {
    if !has_joining_nodes(context) {
        return Finding::skipped("the node is a member");
    }
    let operation = context.facts.operation.as_ref();
    match operation.filter(|operation| !FORMING_OPERATIONS.contains(&operation.kind.as_str())) {
        None => Finding::passed("no other operation is unfinished"),
        Some(operation) => Finding::failed(
            format!("{} of {} is unfinished", operation.kind, operation.target),
            "wait until it has finished or, if it was interrupted, run sddc.pve.recover -e pve_recover=apply",
        ),
    }
}
