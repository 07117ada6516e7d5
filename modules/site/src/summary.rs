//! The summary at the end of a run, whatever its outcome: whether the cluster is healthy, which nodes are members, and
//! what to do next. Changes nothing.

use std::net::{IpAddr, SocketAddr};

use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use ha::forecast::{Protection, Risks};
use health::forecast::{self, Forecast, describe_failures};
use tools::api;

use super::fields::Failure;
use super::plan::{Phase, Plan};
use super::spec::Output;
use super::step::Step;
use super::validate::Verification;

const HEALTHY: &str = "is healthy";
const RERUN_ADVICE: &str = "Correct the problems reported above, then run sddc.pve.site again.";
const DIAGNOSE_ADVICE: &str =
    "Run sddc.pve.check to find the causes. Correct them, then run sddc.pve.site again.";

/// Builds the summary. Runs once, on a member if any is still in the play.
pub(crate) fn summarise(step: &mut Step<'_>) -> Result<Output, Failure> {
    let plan = step.plan()?;
    let (headline, mut rows, advice) = if step.check_mode && plan.phase == Phase::FormCluster {
        prediction(step, plan)?
    } else {
        outcome(step, plan)?
    };
    rows.push(("Next", advice));
    step.add_message(&headline);
    let rows = rows.iter().map(|(label, text)| format!("  {:15} {text}", format!("{label}:")));
    let lines: Vec<String> = [headline].into_iter().chain(rows).collect();
    Ok(Output { shown: Some(lines.join("\n")), ..Output::default() })
}

type Rows = Vec<(&'static str, String)>;

/// Returns the summary of the cluster as it is now.
fn outcome(step: &mut Step<'_>, plan: &Plan) -> Result<(String, Rows, String), Failure> {
    let facts = step.facts();
    let (status, advice) = cluster_status(step, plan, &facts)?;
    let headline = format!("The cluster {} {status}", plan.cluster_name);
    let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name == plan.cluster_name) else {
        return Ok((format!("{headline}."), Vec::new(), advice.to_owned()));
    };
    let views = plan.hosts.iter().filter_map(|host| step.view_of(host).transpose());
    let forecast = step.caller.forecast(&facts, &views.collect::<Result<Vec<_>, _>>()?);
    let before: Option<Risks> = step.args.risks_before.as_ref().map(|risks| risks.iter().cloned().collect());
    let protection = forecast.as_ref().ok().filter(|_| status == HEALTHY);
    let protection = protection.map(|forecast| forecast.protection(before.as_ref())).unwrap_or_default();
    let mut rows = unprotected_rows(&protection);
    let reservation = if rows.is_empty() { "" } else { ", but not protected against every failure" };
    rows.extend(cluster_rows(plan, cluster, &forecast));
    let advice = if protection.advice.is_empty() { advice.to_owned() } else { protection.advice };
    Ok((format!("{headline}{reservation}."), rows, advice))
}

/// Returns the most serious of the failures that are not survived. The row `Survives` names all their nodes and guests.
fn unprotected_rows(protection: &Protection) -> Rows {
    protection.unprotected.iter().take(1).map(|failure| ("Unprotected", failure.clone())).collect()
}

/// Returns the summary of a check mode run that would create the cluster or join nodes.
fn prediction(step: &Step<'_>, plan: &Plan) -> Result<(String, Rows, String), Failure> {
    let name = &plan.cluster_name;
    if any_host_dropped_out(step, plan)?
        || plan.host_plans.iter().any(|host_plan| host_plan.failure().is_some())
    {
        return Ok((
            format!("Nothing was changed. A real run would fail to form the cluster {name}."),
            Vec::new(),
            RERUN_ADVICE.to_owned(),
        ));
    }
    let predicted = step.args.predicted.as_ref();
    let mut rows = predicted.map(unprotected_rows).unwrap_or_default();
    rows.push(("Members", plan.expected_members.join(", ")));
    let survives = predicted.map(|predicted| predicted.survives.clone());
    let survives = survives.or_else(|| plan.tolerated_failures.map(describe_failures));
    rows.extend(survives.map(|failures| ("Survives", failures)));
    rows.extend(web_interface(plan, &plan.expected_members));
    let headline = format!("Nothing was changed. After a real run, the cluster {name} would look like this.");
    let afterwards = predicted.map_or("", |predicted| &predicted.advice);
    Ok((headline, rows, format!("Run the same command without --check. {afterwards}").trim_end().to_owned()))
}

/// Whether any host in the plan has failed or become unreachable.
fn any_host_dropped_out(step: &Step<'_>, plan: &Plan) -> Result<bool, Failure> {
    let mut has_dropped_out = false;
    for host_plan in &plan.host_plans {
        has_dropped_out |=
            step.registered(&host_plan.host)?.is_some_and(|registered| registered.has_left_play);
    }
    Ok(has_dropped_out)
}

/// Returns the cluster's status and the recommended next action. The cluster only counts as healthy if every member has
/// compared the views of all members.
fn cluster_status(
    step: &Step<'_>,
    plan: &Plan,
    facts: &NodeFacts,
) -> Result<(String, &'static str), Failure> {
    let (mut passed, mut failed, mut is_compared) = (Vec::new(), Vec::new(), true);
    let mut unusable = Vec::new();
    for host_plan in &plan.host_plans {
        let verification = Verification::for_host(step, &host_plan.host)?;
        if verification == Some(Verification::Unusable) {
            unusable.push(host_plan.node.name.as_str());
        }
        is_compared &= verification == Some(Verification::Compared)
            || !plan.expected_members.contains(&host_plan.node.name);
        match verification {
            Some(Verification::Failed) => failed.push(host_plan.node.name.clone()),
            Some(_) => passed.push(&host_plan.node.name),
            None => {}
        }
    }
    let mut not_joined: Vec<String> = plan.nodes.iter().map(|entry| entry.node.name.clone()).collect();
    not_joined.retain(|name| !plan.expected_members.contains(name));
    let unchecked: Vec<String> =
        plan.expected_members.iter().filter(|name| !passed.contains(name)).cloned().collect();
    let members = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let offline: Vec<String> =
        members.filter(|node| node.online == Some(false)).map(|node| node.name.clone()).collect();

    Ok(if !failed.is_empty() {
        (format!("is not healthy: validation failed on {}", failed.join(", ")), DIAGNOSE_ADVICE)
    } else if !not_joined.is_empty() {
        (format!("is not complete: {} did not join", not_joined.join(", ")), RERUN_ADVICE)
    } else if facts.cluster.is_none() && plan.primary.as_ref() == Some(&facts.node) {
        ("was not created".to_owned(), RERUN_ADVICE)
    } else if passed.is_empty() || any_host_dropped_out(step, plan)? {
        (
            "could not be verified as healthy: the run stopped before all members were validated".to_owned(),
            RERUN_ADVICE,
        )
    } else if !offline.is_empty() {
        let verb = if offline.len() == 1 { "is" } else { "are" };
        let advice = "Bring all members online, then run sddc.pve.site again.";
        (format!("is not healthy: {} {verb} offline", offline.join(", ")), advice)
    } else if facts.state != ClusterState::Member {
        (format!("is not healthy: {} has no quorum", facts.node), DIAGNOSE_ADVICE)
    } else if !unusable.is_empty() {
        let names = unusable.join(", ");
        (format!("is not healthy: checks that guests depend on failed on {names}"), DIAGNOSE_ADVICE)
    } else if !unchecked.is_empty() || !is_compared {
        let advice = "Run sddc.pve.check on all nodes, without --limit.";
        (
            format!(
                "could not be verified as healthy: this run did not validate {}",
                describe_unvalidated(&unchecked)
            ),
            advice,
        )
    } else {
        let advice = match facts.root_pam_problem {
            None => {
                "Log in to the web interface as root. To check the cluster at any time, run sddc.pve.check."
            }
            Some(_) => {
                "Log in to the web interface with your own account: root@pam is disabled or has expired."
            }
        };
        (HEALTHY.to_owned(), advice)
    })
}

fn describe_unvalidated(names: &[String]) -> String {
    if names.is_empty() { "that all members have the same view".to_owned() } else { names.join(", ") }
}

/// Returns the summary rows for the cluster as this member currently sees it.
fn cluster_rows(plan: &Plan, cluster: &ClusterConfig, forecast: &anyhow::Result<Forecast>) -> Rows {
    let label = |node: &formats::facts::ClusterNode| match node.online {
        Some(false) => format!("{} (offline)", node.name),
        _ => node.name.clone(),
    };
    let members: Vec<String> = cluster.nodes.iter().map(label).collect();
    let online = cluster.nodes.iter().filter(|node| node.online == Some(true));
    let online: Vec<String> = online.map(|node| node.name.clone()).collect();
    let mut rows = vec![("Members", members.join(", ")), ("Survives", forecast::summary(forecast))];
    let unknown = forecast.iter().flat_map(|forecast| &forecast.unknown);
    rows.extend(unknown.map(|unknown| ("Unknown", unknown.clone())));
    rows.extend(web_interface(plan, &online));
    rows
}

/// Returns the row with the web interface URL of the first of these nodes that is in the inventory.
fn web_interface(plan: &Plan, names: &[String]) -> Option<(&'static str, String)> {
    let mut nodes = plan.nodes.iter().map(|entry| &entry.node).filter(|node| names.contains(&node.name));
    let address: IpAddr = nodes.find_map(|node| node.address.parse().ok())?;
    Some(("Web interface", format!("https://{}", SocketAddr::new(address, api::PORT))))
}
