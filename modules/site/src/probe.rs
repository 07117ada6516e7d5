//! The probe of corosync's links, step by step. The responders are gone when it ends, so nothing here is a change.

use ansible_module::Failure;
use preparation::modules::pve_link_probe;
use preparation::modules::pve_link_probe::spec::State;
use preparation::modules::{pve_link_findings_info, pve_link_probe_info};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::fields::{Fields, read, sharing};
use super::plan::Plan;
use super::step::Step;

/// What a node knows of the probe so far, in the fields that the probe's modules return and take.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Measured {
    /// The cluster has changed since the plan was made: another controller was at work, and has measured the links.
    pub is_outdated: bool,
    /// Where its responder answers; in the end, what it heard.
    listener: Value,
    /// What it measured.
    row: Value,
}

/// Starts the responder.
pub(crate) fn listen(step: &mut Step<'_>, is_outdated: bool) -> Result<Measured, Failure> {
    let part = step.part()?;
    if is_outdated || !step.plan()?.is_probed {
        return Ok(Measured { is_outdated, ..Measured::default() });
    }
    let listening = step.ask(pve_link_probe::spec::Args {
        state: State::Listening,
        node: Some(part.node.name.clone()),
        links: Some(part.links()),
        key: step.args.key.clone(),
        lifetime: part.variables()?.pve_probe_lifetime,
        ..step.defaults()?
    })?;
    read(&listening.data)
}

/// Measures every link to every node.
pub(crate) fn measure(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let mut all: Vec<Measured> = Vec::new();
    for host in &plan.hosts {
        all.extend(step.shared(host)?);
    }
    let is_outdated = all.iter().any(|one| one.is_outdated);
    if is_outdated || !plan.is_probed {
        return Ok(sharing(Measured { is_outdated, ..Measured::default() }));
    }
    let variables = part.variables()?;
    let measured = step.apply(pve_link_probe_info::spec::Args {
        node: Some(part.node.name.clone()),
        key: step.args.key.clone().unwrap_or_default(),
        listeners: all.into_iter().map(|one| one.listener).collect(),
        count: variables.pve_probe_count,
        latency_limit: variables.pve_probe_latency_limit,
        loss_limit: variables.pve_probe_loss_limit,
        ..step.defaults()?
    })?;
    Ok(sharing(read::<Measured>(&measured)?))
}

/// Stops the responder. What it heard is half of the proof.
pub(crate) fn stop(step: &mut Step<'_>) -> Result<Measured, Failure> {
    let measured = step.shared(&step.part()?.host)?.unwrap_or_default();
    Ok(Measured { listener: stop_listening(step)?.listener, ..measured })
}

pub(crate) fn stop_listening(step: &mut Step<'_>) -> Result<Measured, Failure> {
    match step.plan()?.is_probed {
        true => {
            read(&step.ask(pve_link_probe::spec::Args { state: State::Absent, ..step.defaults()? })?.data)
        }
        false => Ok(Measured::default()),
    }
}

/// Refuses links that are not fit for corosync; else returns their table, which is empty where nothing was measured.
pub(crate) fn verdict(step: &mut Step<'_>, plan: &Plan, all: &[&Measured]) -> Result<Vec<String>, Failure> {
    #[derive(Deserialize)]
    struct Judged {
        report: Vec<String>,
    }

    let Some(first) = plan.first().filter(|_| all.iter().any(|one| !one.row.is_null())) else {
        return Ok(Vec::new());
    };
    let variables = first.variables()?;
    let judged = step.ask(pve_link_findings_info::spec::Args {
        rows: all.iter().map(|one| one.row.clone()).collect(),
        listeners: Some(all.iter().map(|one| one.listener.clone()).collect()),
        latency_limit: variables.pve_probe_latency_limit,
        loss_limit: variables.pve_probe_loss_limit,
        ignore: variables.pve_probe_ignore.clone(),
    })?;
    Ok(read::<Judged>(&judged.data)?.report)
}
