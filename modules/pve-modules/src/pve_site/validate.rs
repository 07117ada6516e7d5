//! The look at the result: keys and certificates of a member, the cluster as it sees it, and whether all members see the same.

use ansible_module::{Failure, Outcome};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::plan::Job;
use super::prepare;
use super::step::{Fields, Step, fields, read, sharing};

/// How far a member has proven that the cluster is healthy.
#[derive(Clone, Copy, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(super) enum Proof {
    Failed,
    /// Its own checks have passed, and some member has shared no view.
    Validated,
    /// It has found that all members see the same.
    Compared,
}

impl Proof {
    /// Nothing of a host whose last step was another one.
    pub fn shared_by(step: &Step<'_>, host: &str) -> Result<Option<Self>, Failure> {
        read(&step.shared::<Value>(host)?.unwrap_or_default()["proof"], "a proof")
    }

    fn share(self) -> Value {
        json!({ "proof": self })
    }
}

/// All that a healthy member needs in one step: it is prepared, and shares its view if there was nothing to supply, to repair or to
/// wait for. Otherwise the steps below are taken, which change and report.
pub(super) fn keep(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let mut result = prepare::prepare(step)?;
    let is_trusted = |found: Option<Outcome>| found.is_none_or(|outcome| !outcome.changed);
    if !step.outcome.changed
        && step.args.connection == 0
        && step.ask(part, Job::CheckTrust, json!({ "nodes": plan.nodes })).is_ok_and(is_trusted)
        && let Ok(shared) = view(step, Job::Glance)
    {
        result.extend(shared);
    }
    Ok(result)
}

/// Repairs host keys, root's keys and the certificate of this member.
pub(super) fn trust(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    Ok(step.apply(part, Job::Trust, json!({ "nodes": plan.nodes }))?.unwrap_or_default())
}

/// Waits until the cluster is healthy, and shares this member's view of it.
pub(super) fn validate(step: &mut Step<'_>) -> Result<Fields, Failure> {
    view(step, Job::Validate).map_err(disproven)
}

fn view(step: &mut Step<'_>, job: Job) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let result = step.apply(part, job, json!({ "nodes": plan.expected, "absent": plan.absent }))?;
    Ok(sharing(&Value::from(result)["view"]))
}

/// On every member, since each must read what the others wrote.
pub(super) fn compare(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let mut views: Vec<Value> = Vec::new();
    for other in &plan.parts {
        views.extend(step.shared(&other.host)?);
    }
    let is_proven =
        views.len() == plan.parts.iter().filter(|part| part.jobs.contains_key(&Job::Validate)).count();
    let result =
        |proof: Option<Proof>| fields(json!({ "is_proven": is_proven, "share": proof.map(Proof::share) }));
    // With --limit there are views of some members only, and each of those was validated.
    if views.len() < plan.expected.iter().filter(|name| !plan.absent.contains(name)).count() {
        step.say("not compared: some members have shared no view");
        let has_view = step.shared::<Value>(&part.host)?.is_some();
        return Ok(result(has_view.then_some(Proof::Validated)));
    }
    let args = json!({ "nodes": plan.expected, "absent": plan.absent, "views": views });
    let compared = step.apply(part, Job::Compare, args).map_err(disproven)?;
    Ok(result(compared.map(|_| Proof::Compared)))
}

fn disproven(failure: Failure) -> Failure {
    failure.with("share", Proof::Failed.share())
}
