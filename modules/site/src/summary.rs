//! The last lines of a run, however it went: whether the cluster is healthy, who is in it, and what to do next. Changes nothing.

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
use super::validate::Proof;

const AGAIN: &str = "Correct what is reported above, and run sddc.pve.site again.";
const DIAGNOSE: &str = "sddc.pve.check names the causes. Correct them, and run sddc.pve.site again.";

/// Runs once, on a member if one is left in the run.
pub(crate) fn summarise(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let plan = step.plan()?;
    let (headline, mut rows, next) = if step.is_check && plan.phase == Phase::Form {
        forecast(step, plan)?
    } else {
        let facts = step.facts();
        let cluster = facts.cluster.as_ref().filter(|cluster| cluster.name == plan.cluster_name);
        let (verdict, next) = verdict(step, plan, &facts)?;
        let rows = match cluster {
            Some(cluster) => state(plan, &facts, cluster),
            None => Vec::new(),
        };
        (format!("The cluster {} {verdict}.", plan.cluster_name), rows, next)
    };
    rows.push(("Next", next.to_owned()));
    step.say(&headline);
    let rows = rows.iter().map(|(label, text)| format!("  {:15} {text}", format!("{label}:")));
    let lines: Vec<String> = [headline].into_iter().chain(rows).collect();
    Ok(fields(json!({ "shown": lines.join("\n") })))
}

type Rows = Vec<(&'static str, String)>;

/// Of a check run that would create the cluster or let nodes join.
fn forecast(step: &Step<'_>, plan: &Plan) -> Result<(String, Rows, &'static str), Failure> {
    let name = &plan.cluster_name;
    if has_any_left(step, plan)? || plan.parts.iter().any(|part| part.failure().is_some()) {
        return Ok((
            format!("Nothing was changed, and a real run would fail to form the cluster {name}."),
            Vec::new(),
            AGAIN,
        ));
    }
    let mut rows = vec![("Members", plan.expected.join(", "))];
    rows.extend(plan.tolerated_failures.map(|count| ("Survives", failures(count))));
    rows.extend(web_interface(plan, &plan.expected));
    let headline = format!("Nothing was changed. After a real run, the cluster {name} would be as follows.");
    Ok((headline, rows, "Run the same command without --check."))
}

/// Whether a host of the plan has failed or was lost.
fn has_any_left(step: &Step<'_>, plan: &Plan) -> Result<bool, Failure> {
    let mut has_any = false;
    for part in &plan.parts {
        has_any |= step.registered(&part.host)?.is_some_and(|registered| registered.has_left);
    }
    Ok(has_any)
}

/// What is true of the cluster, and what to do. It is healthy only if every member has compared the views of all.
fn verdict(step: &Step<'_>, plan: &Plan, facts: &NodeFacts) -> Result<(String, &'static str), Failure> {
    let (mut passed, mut failed, mut is_compared) = (Vec::new(), Vec::new(), true);
    for part in &plan.parts {
        let proof = Proof::of(step, &part.host)?;
        is_compared &= proof == Some(Proof::Compared) || !plan.expected.contains(&part.node.name);
        match proof {
            Some(Proof::Failed) => failed.push(part.node.name.clone()),
            Some(_) => passed.push(&part.node.name),
            None => {}
        }
    }
    let left_out = plan.parts.iter().filter(|part| part.failure().is_some());
    let left_out: Vec<String> = left_out.map(|part| part.node.name.clone()).collect();
    let unchecked: Vec<String> =
        plan.expected.iter().filter(|name| !passed.contains(name)).cloned().collect();
    let listed = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let offline: Vec<String> =
        listed.filter(|node| node.online == Some(false)).map(|node| node.name.clone()).collect();

    Ok(if !failed.is_empty() {
        (format!("is not healthy: the validation failed on {}", failed.join(", ")), DIAGNOSE)
    } else if !left_out.is_empty() {
        (format!("is not complete: {} did not join", left_out.join(", ")), AGAIN)
    } else if facts.cluster.is_none() && plan.primary.as_ref() == Some(&facts.node) {
        ("was not created".to_owned(), AGAIN)
    } else if passed.is_empty() || has_any_left(step, plan)? {
        ("is not proven healthy: the run stopped before all members were validated".to_owned(), AGAIN)
    } else if !offline.is_empty() {
        let verb = if offline.len() == 1 { "is" } else { "are" };
        let next = "Bring every member up, and run sddc.pve.site again.";
        (format!("is not healthy: {} {verb} offline", offline.join(", ")), next)
    } else if facts.state != ClusterState::Member {
        (format!("is not healthy: {} has no quorum", facts.node), DIAGNOSE)
    } else if !unchecked.is_empty() || !is_compared {
        let next = "Run sddc.pve.check on all nodes, without --limit.";
        (format!("is not proven healthy: this run did not validate {}", names_or_all(&unchecked)), next)
    } else {
        let next = match facts.root_pam_problem {
            None => "Log in there as root. sddc.pve.check checks the cluster at any time.",
            Some(_) => "Log in there with your own account: root@pam is disabled or has expired.",
        };
        ("is healthy".to_owned(), next)
    })
}

fn names_or_all(names: &[String]) -> String {
    if names.is_empty() { "that all members see the same".to_owned() } else { names.join(", ") }
}

/// The cluster as this member sees it now.
fn state(plan: &Plan, facts: &NodeFacts, cluster: &ClusterConfig) -> Rows {
    let member = |node: &formats::facts::ClusterNode| match node.online {
        Some(false) => format!("{} (offline)", node.name),
        _ => node.name.clone(),
    };
    let members: Vec<String> = cluster.nodes.iter().map(member).collect();
    let online = cluster.nodes.iter().filter(|node| node.online == Some(true));
    let online: Vec<String> = online.map(|node| node.name.clone()).collect();
    let mut rows = vec![("Members", members.join(", ")), ("Survives", survival(facts, cluster))];
    rows.extend(web_interface(plan, &online));
    rows
}

fn survival(facts: &NodeFacts, cluster: &ClusterConfig) -> String {
    let (Some(quorum), Ok(conf)) = (&facts.quorum, CorosyncConf::parse(&cluster.text)) else {
        return format!("not known, since corosync on {} reports no votes", facts.node);
    };
    let mut standing = MembershipState::from_facts(&conf, cluster, quorum.quorate);
    let mut device = "";
    if cluster.qdevice {
        // A device that does not vote is expected all the same.
        let cast = cluster.qdevice_votes.unwrap_or(0);
        standing.options.expected_votes = Some(standing.options.expected(&standing.nodes));
        standing.options.device = Some(Some(cast));
        device = if cast == 0 { "; the quorum device does not vote" } else { "; the quorum device votes" };
    }
    let survived = match quorum.quorate {
        true => failures(Votes::of(&standing).tolerated_failures),
        false => "nothing, since it has no quorum".to_owned(),
    };
    format!(
        "{survived} ({} of {} votes, {} needed{device})",
        quorum.total_votes, quorum.expected_votes, quorum.quorum
    )
}

fn failures(count: usize) -> String {
    match count {
        0 => "no failure of a node".to_owned(),
        1 => "the failure of any 1 node".to_owned(),
        count => format!("the failure of any {count} nodes"),
    }
}

/// Of the first of these nodes that the inventory has.
fn web_interface(plan: &Plan, names: &[String]) -> Option<(&'static str, String)> {
    let mut nodes =
        plan.nodes.iter().map(|described| &described.node).filter(|node| names.contains(&node.name));
    let address: IpAddr = nodes.find_map(|node| node.address.parse().ok())?;
    Some(("Web interface", format!("https://{}", SocketAddr::new(address, api::PORT))))
}
