//! The look at the result: keys and certificates of a member, the cluster as it sees it, and whether all members see the same.

use ansible_module::Failure;
use serde_json::{Value, json};

use super::plan::Job;
use super::step::{Fields, Step, fields};

/// Repairs host keys, root's keys and the certificate of this member.
pub(super) fn trust(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    Ok(step.apply(part, Job::Trust, json!({ "nodes": plan.nodes }))?.unwrap_or_default())
}

/// Waits until the cluster is healthy, and shares this member's view of it.
pub(super) fn validate(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let result = step.apply(part, Job::Validate, json!({ "nodes": plan.expected, "absent": plan.absent }))?;
    Ok(fields(json!({ "share": Value::from(result)["view"] })))
}

/// On every member, since each must read what the others wrote.
pub(super) fn compare(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let mut views: Vec<Value> = Vec::new();
    for other in &plan.parts {
        views.extend(step.shared(&other.host)?);
    }
    // With --limit there are views of some members only, and each of those was validated.
    if views.len() < plan.expected.iter().filter(|name| !plan.absent.contains(name)).count() {
        step.say("not compared: some members are not in this run");
        return Ok(Fields::new());
    }
    step.apply(part, Job::Compare, json!({ "nodes": plan.expected, "absent": plan.absent, "views": views }))?;
    Ok(Fields::new())
}
