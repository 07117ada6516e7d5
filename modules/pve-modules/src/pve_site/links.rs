//! The claim on the nodes, and the probe of their links under it. The responders are gone when the probe ends, so nothing here is a
//! change.

use ansible_module::Failure;
use pve::formats::facts::NodeFacts;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::plan::{Job, Plan, standing};
use super::step::{Fields, Step, field, fields, read};
use crate::pve_cluster_info;

/// What a node knows of the probe so far.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Measured {
    /// The cluster has changed since the plan was made: another controller was at work, and has measured the links.
    pub is_outdated: bool,
    /// Where its responder answers; in the end, what it heard.
    listener: Value,
    /// What it measured.
    row: Value,
}

/// Another controller that forms the same cluster at the same moment would find no cluster either, and make one of its own. So only
/// the one that has claimed all nodes goes on.
pub(super) fn claim_and_listen(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    step.ask(part, Job::Claim, json!({}))?;
    let facts = step.call(&pve_cluster_info::MODULE, json!({}))?;
    let facts: NodeFacts = read(&field(Some(facts), "info"), "facts")?;
    let mut measured = Measured { is_outdated: standing(&facts) != part.standing, ..Measured::default() };
    if !measured.is_outdated {
        measured.listener = field(step.ask(part, Job::Listen, json!({ "key": step.args.key }))?, "listener");
    }
    step.say("claimed for this run");
    Ok(fields(json!({ "share": measured })))
}

/// Measures every link to every node.
pub(super) fn measure(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let mut all: Vec<Measured> = Vec::new();
    for other in &plan.parts {
        all.extend(step.shared(&other.host)?);
    }
    let mut measured = Measured { is_outdated: all.iter().any(|one| one.is_outdated), ..Measured::default() };
    let listeners: Vec<Value> = all.into_iter().map(|one| one.listener).collect();
    if !measured.is_outdated {
        let row = step.apply(part, Job::Measure, json!({ "key": step.args.key, "listeners": listeners }))?;
        measured.row = row.and_then(|mut row| row.remove("row")).unwrap_or_default();
    }
    Ok(fields(json!({ "share": measured })))
}

/// Stops the responder. What it heard is half of the proof.
pub(super) fn stop(step: &mut Step<'_>) -> Result<Measured, Failure> {
    let part = step.part()?;
    let measured = step.shared(&part.host)?.unwrap_or_default();
    Ok(Measured { listener: field(step.ask(part, Job::StopListening, json!({}))?, "listener"), ..measured })
}

/// Refuses links that are not fit for corosync; else returns their table, which is empty where nothing was measured.
pub(super) fn verdict(step: &mut Step<'_>, plan: &Plan, all: &[&Measured]) -> Result<Vec<String>, Failure> {
    let Some(first) = plan.first().filter(|_| all.iter().any(|one| !one.row.is_null())) else {
        return Ok(Vec::new());
    };
    let (rows, listeners): (Vec<_>, Vec<_>) = all.iter().map(|one| (&one.row, &one.listener)).unzip();
    let compared = step.ask(first, Job::CompareLinks, json!({ "rows": rows, "listeners": listeners }))?;
    read(&field(compared, "report"), "the table of links")
}
