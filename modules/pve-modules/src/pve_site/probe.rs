//! The probe of corosync's links, step by step. The responders are gone when it ends, so nothing here is a change.

use ansible_module::Failure;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::plan::{Job, Plan};
use super::step::{Fields, Step, field, read, sharing};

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

/// Starts the responder.
pub(super) fn listen(step: &mut Step<'_>, is_outdated: bool) -> Result<Measured, Failure> {
    let mut measured = Measured { is_outdated, ..Measured::default() };
    if !is_outdated {
        measured.listener =
            field(step.ask(step.part()?, Job::Listen, json!({ "key": step.args.key }))?, "listener");
    }
    Ok(measured)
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
    Ok(sharing(measured))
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
