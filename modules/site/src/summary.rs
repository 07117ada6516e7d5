//! The summary at the end of a run, whatever its outcome: whether the cluster is healthy, which nodes are members, and
//! what to do next. Changes nothing.

use std::net::{IpAddr, SocketAddr};

use ansible_module::Failure;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use membership::plan::Votes;
use observe::membership_state::MembershipState;
use serde_json::json;
use tools::api;

use super::fields::{Fields, fields};
use super::plan::{Phase, Plan};
use super::step::Step;
use super::validate::Verification;

const RERUN_ADVICE: &str = "Correct the problems reported above, then run sddc.pve.site again.";
const DIAGNOSE_ADVICE: &str = "Run sddc.pve.check to find the causes. Correct them, then run sddc.pve.site again.";

/// Builds the summary. Runs once, on a member if any is still in the play.
pub(crate) fn summarise(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let plan = step.plan()?;
    let (headline, mut rows, next) = if step.is_check && plan.phase == Phase::Form {
        prediction(step, plan)?
    } else {
        let facts = step.facts();
        let cluster = facts.cluster.as_ref().filter(|cluster| cluster.name == plan.cluster_name);
        let (status, next) = cluster_status(step, plan, &facts)?;
        let rows = match cluster {
            Some(cluster) => cluster_rows(plan, &facts, cluster),
            None => Vec::new(),
        };
        (format!("The cluster {} {status}.", plan.cluster_name), rows, next)
    };
    rows.push(("Next", next.to_owned()));
    step.add_message(&headline);
    let rows = rows.iter().map(|(label, text)| format!("  {:15} {text}", format!("{label}:")));
    let lines: Vec<String> = [headline].into_iter().chain(rows).collect();
    Ok(fields(json!({ "shown": lines.join("\n") })))
}

type Rows = Vec<(&'static str, String)>;

/// Returns the summary of a check mode run that would create the cluster or join nodes.
fn prediction(step: &Step<'_>, plan: &Plan) -> Result<(String, Rows, &'static str), Failure> {
    let name = &plan.cluster_name;
    if any_host_dropped_out(step, plan)? || plan.parts.iter().any(|part| part.failure().is_some()) {
        return Ok((
            format!("Nothing was changed. A real run would fail to form the cluster {name}."),
            Vec::new(),
            RERUN_ADVICE,
        ));
    }
    let mut rows = vec![("Members", plan.expected.join(", "))];
    rows.extend(plan.tolerated_failures.map(|count| ("Survives", describe_failures(count))));
    rows.extend(web_interface(plan, &plan.expected));
    let headline = format!("Nothing was changed. After a real run, the cluster {name} would look like this.");
    Ok((headline, rows, "Run the same command without --check."))
}

/// Whether any host in the plan has failed or become unreachable.
fn any_host_dropped_out(step: &Step<'_>, plan: &Plan) -> Result<bool, Failure> {
    let mut has_any = false;
    for part in &plan.parts {
        has_any |= step.registered(&part.host)?.is_some_and(|registered| registered.has_left);
    }
    Ok(has_any)
}

/// Returns the cluster's status and the recommended next action. The cluster only counts as healthy if every member has
/// compared the views of all members.
fn cluster_status(step: &Step<'_>, plan: &Plan, facts: &NodeFacts) -> Result<(String, &'static str), Failure> {
    let (mut passed, mut failed, mut is_compared) = (Vec::new(), Vec::new(), true);
    for part in &plan.parts {
        let verification = Verification::of(step, &part.host)?;
        is_compared &= verification == Some(Verification::Compared) || !plan.expected.contains(&part.node.name);
        match verification {
            Some(Verification::Failed) => failed.push(part.node.name.clone()),
            Some(_) => passed.push(&part.node.name),
            None => {}
        }
    }
    let not_joined = plan.parts.iter().filter(|part| part.failure().is_some());
    let not_joined: Vec<String> = not_joined.map(|part| part.node.name.clone()).collect();
    let unchecked: Vec<String> =
        plan.expected.iter().filter(|name| !passed.contains(name)).cloned().collect();
    let listed = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let offline: Vec<String> =
        listed.filter(|node| node.online == Some(false)).map(|node| node.name.clone()).collect();

    Ok(if !failed.is_empty() {
        (format!("is not healthy: validation failed on {}", failed.join(", ")), DIAGNOSE_ADVICE)
    } else if !not_joined.is_empty() {
        (format!("is not complete: {} did not join", not_joined.join(", ")), RERUN_ADVICE)
    } else if facts.cluster.is_none() && plan.primary.as_ref() == Some(&facts.node) {
        ("was not created".to_owned(), RERUN_ADVICE)
    } else if passed.is_empty() || any_host_dropped_out(step, plan)? {
        ("could not be verified as healthy: the run stopped before all members were validated".to_owned(), RERUN_ADVICE)
    } else if !offline.is_empty() {
        let verb = if offline.len() == 1 { "is" } else { "are" };
        let next = "Bring all members online, then run sddc.pve.site again.";
        (format!("is not healthy: {} {verb} offline", offline.join(", ")), next)
    } else if facts.state != ClusterState::Member {
        (format!("is not healthy: {} has no quorum", facts.node), DIAGNOSE_ADVICE)
    } else if !unchecked.is_empty() || !is_compared {
        let next = "Run sddc.pve.check on all nodes, without --limit.";
        (format!("could not be verified as healthy: this run did not validate {}", names_or_all(&unchecked)), next)
    } else {
        let next = match facts.root_pam_problem {
            None => "Log in to the web interface as root. To check the cluster at any time, run sddc.pve.check.",
            Some(_) => "Log in to the web interface with your own account: root@pam is disabled or has expired.",
        };
        ("is healthy".to_owned(), next)
    })
}

fn names_or_all(names: &[String]) -> String {
    if names.is_empty() { "that all members have the same view".to_owned() } else { names.join(", ") }
}

/// Returns the summary rows for the cluster as this member currently sees it.
fn cluster_rows(plan: &Plan, facts: &NodeFacts, cluster: &ClusterConfig) -> Rows {
    let member = |node: &formats::facts::ClusterNode| match node.online {
        Some(false) => format!("{} (offline)", node.name),
        _ => node.name.clone(),
    };
    let members: Vec<String> = cluster.nodes.iter().map(member).collect();
    let online = cluster.nodes.iter().filter(|node| node.online == Some(true));
    let online: Vec<String> = online.map(|node| node.name.clone()).collect();
    let mut rows = vec![("Members", members.join(", ")), ("Survives", failure_tolerance(facts, cluster))];
    rows.extend(web_interface(plan, &online));
    rows
}

fn failure_tolerance(facts: &NodeFacts, cluster: &ClusterConfig) -> String {
    let (Some(quorum), Ok(conf)) = (&facts.quorum, CorosyncConf::parse(&cluster.text)) else {
        return format!("unknown, because corosync on {} reports no votes", facts.node);
    };
    let mut standing = MembershipState::from_facts(&conf, cluster, quorum.quorate);
    let mut device = "";
    if cluster.qdevice {
        // A quorum device counts towards the expected votes even if it is not voting.
        let cast = cluster.qdevice_votes.unwrap_or(0);
        standing.options.expected_votes = Some(standing.options.expected(&standing.nodes));
        standing.options.device = Some(Some(cast));
        device = if cast == 0 { "; the quorum device is not voting" } else { "; the quorum device is voting" };
    }
    let survived = match quorum.quorate {
        true => describe_failures(Votes::from_membership(&standing).tolerated_failures),
        false => "no failures, because the cluster has no quorum".to_owned(),
    };
    format!(
        "{survived} ({} of {} votes, {} needed{device})",
        quorum.total_votes, quorum.expected_votes, quorum.quorum
    )
}

fn describe_failures(count: usize) -> String {
    match count {
        0 => "no node failure".to_owned(),
        1 => "the failure of any 1 node".to_owned(),
        count => format!("the failure of any {count} nodes"),
    }
}

/// Returns the row with the web interface URL of the first of these nodes that is in the inventory.
fn web_interface(plan: &Plan, names: &[String]) -> Option<(&'static str, String)> {
    let mut nodes =
        plan.nodes.iter().map(|described| &described.node).filter(|node| names.contains(&node.name));
    let address: IpAddr = nodes.find_map(|node| node.address.parse().ok())?;
    Some(("Web interface", format!("https://{}", SocketAddr::new(address, api::PORT))))
}
