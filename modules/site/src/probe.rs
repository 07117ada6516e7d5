//! The steps of the corosync link probe. The responders are stopped when the probe finishes, so none of these steps
//! counts as a change.

use ansible_module::Outcome;
use preparation::modules::pve_link_probe::spec::State;
use preparation::modules::{pve_link_findings_info, pve_link_probe, pve_link_probe_info};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::fields::{Failure, share};
use super::plan::Plan;
use super::spec::Output;
use super::step::{Step, output_of};

/// The probe data that a node has collected so far, in the fields that the probe modules return and accept.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ProbeData {
    /// Whether the cluster has changed since the plan was made. If so, another controller has been active, and all
    /// checks must be repeated.
    pub is_outdated: bool,
    /// The addresses on which the node's responder listens and, once the responder has stopped, what it received.
    listener: Value,
    /// The node's measurements.
    row: Value,
}

/// Starts the responder, unless an operation has begun on the node since the plan was made. That operation may be about
/// to start corosync, which needs the responder's ports.
pub(crate) fn listen(step: &mut Step<'_>) -> Result<ProbeData, Failure> {
    let (host_plan, revision) = (step.host_plan()?, step.caller.revision());
    let is_outdated = revision != host_plan.revision;
    if (is_outdated && revision.operation.is_some()) || !step.plan()?.probes_links {
        return Ok(ProbeData { is_outdated, ..ProbeData::default() });
    }
    let listening = step.query(pve_link_probe::spec::Args {
        state: State::Listening,
        node: Some(host_plan.node.name.clone()),
        links: Some(host_plan.links()),
        key: step.args.key.clone(),
        lifetime: host_plan.variables()?.pve_probe_lifetime,
        ..step.defaults()?
    })?;
    Ok(ProbeData { is_outdated, listener: listener_of(listening), row: Value::Null })
}

/// Measures every link to every node that has a responder, if this node has one too.
pub(crate) fn measure(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (plan, host_plan) = (step.plan()?, step.host_plan()?);
    let mut probe_data: Vec<ProbeData> = Vec::new();
    for host in &plan.hosts {
        probe_data.extend(step.shared(host)?);
    }
    let is_outdated = probe_data.iter().any(|host_data| host_data.is_outdated);
    let is_listening =
        step.shared::<ProbeData>(&host_plan.host)?.is_some_and(|own_data| !own_data.listener.is_null());
    probe_data.retain(|host_data| !host_data.listener.is_null());
    if !is_listening || probe_data.len() < 2 {
        return Ok(share(ProbeData { is_outdated, ..ProbeData::default() }));
    }
    let variables = host_plan.variables()?;
    let measured = step.apply(pve_link_probe_info::spec::Args {
        node: Some(host_plan.node.name.clone()),
        key: step.args.key.clone().unwrap_or_default(),
        listeners: probe_data.into_iter().map(|host_data| host_data.listener).collect(),
        count: variables.pve_probe_count,
        latency_limit: variables.pve_probe_latency_limit,
        loss_limit: variables.pve_probe_loss_limit,
        ..step.defaults()?
    })?;
    Ok(share(ProbeData { is_outdated, listener: Value::Null, row: json!(output_of(measured)?.row) }))
}

/// Stops the responder and collects what it received, which complements the measurements of the sending nodes.
pub(crate) fn stop(step: &mut Step<'_>) -> Result<ProbeData, Failure> {
    let measured = step.shared(&step.host_plan()?.host)?.unwrap_or_default();
    Ok(ProbeData { listener: stop_listening(step)?, ..measured })
}

pub(crate) fn stop_listening(step: &mut Step<'_>) -> Result<Value, Failure> {
    if !step.plan()?.probes_links {
        return Ok(Value::Null);
    }
    step.query(pve_link_probe::spec::Args { state: State::Absent, ..step.defaults()? }).map(listener_of)
}

fn listener_of(outcome: Outcome<pve_link_probe::spec::Output>) -> Value {
    json!(outcome.output.and_then(|output| output.listener))
}

/// Fails if the links are unsuitable for corosync. Otherwise returns the table of measurements, which is empty if
/// nothing was measured.
pub(crate) fn evaluate(
    step: &mut Step<'_>,
    plan: &Plan,
    probe_data: &[&ProbeData],
) -> Result<Vec<String>, Failure> {
    let Some(first) = plan.first().filter(|_| probe_data.iter().any(|host_data| !host_data.row.is_null()))
    else {
        return Ok(Vec::new());
    };
    let variables = first.variables()?;
    let evaluated = step.query(pve_link_findings_info::spec::Args {
        rows: probe_data.iter().map(|host_data| host_data.row.clone()).collect(),
        listeners: Some(probe_data.iter().map(|host_data| host_data.listener.clone()).collect()),
        latency_limit: variables.pve_probe_latency_limit,
        loss_limit: variables.pve_probe_loss_limit,
        ignore: variables.pve_probe_ignore.clone(),
    })?;
    Ok(output_of(evaluated)?.report)
}
