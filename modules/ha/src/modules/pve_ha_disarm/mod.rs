//! `pve_ha_disarm`: has high availability rest while quorum is at stake, and arms it again.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use anyhow::ensure;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::Steps;
use tools::names;

use crate::disarm::{self, Disarmed};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = match args.state {
        State::Present => rest(node, is_check, &args, &mut steps),
        State::Absent => arm(node, is_check, &args, &mut steps),
    };
    steps.finish(node, ended)
}

fn entry(args: &Args, operation: &str, duration: f64) -> Entry {
    Entry {
        cluster: args.cluster_name.clone(),
        operation: operation.to_owned(),
        duration,
        ..Entry::default()
    }
}

fn rest(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    // A reset that was interrupted leaves pmxcfs stopped, and the task after this one finishes it.
    let is_leaving =
        !node.is_pmxcfs_mounted() && operation::unfinished(node)?.is_some_and(|journal| journal.kind == "reset");
    let conf = if is_leaving { None } else { observe::shared_conf(node)? };
    let Some(conf) = conf else {
        return Ok(Outcome::unchanged("this node is not in a cluster, and has no quorum to lose")
            .with("disarmed", false));
    };
    let cluster = conf.cluster_name().unwrap_or_default();
    ensure!(
        cluster == args.cluster_name,
        "this node is in cluster {cluster:?}, not in {:?}: nothing was disarmed",
        args.cluster_name
    );
    if is_check {
        let is_needed = disarm::is_needed(node)?;
        let text = match is_needed {
            true => "high availability would be disarmed",
            false => "no node would reset itself without quorum",
        };
        return Ok(Outcome::new(is_needed, text).with("disarmed", false));
    }
    args.audit.ensure_writable(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let ended =
        steps.attempt(node, "disarm high availability", || disarm::disarm(node, args.lifetime, deadline));
    let outcome = match ended {
        Ok(Disarmed::NotNeeded) => {
            let text = "no node would reset itself without quorum";
            return Ok(Outcome::unchanged(text).with("disarmed", false));
        }
        Ok(Disarmed::ByOthers) => {
            let text = "somebody else has disarmed high availability, and must arm it again";
            return Ok(Outcome::unchanged(text).with("disarmed", true));
        }
        Ok(Disarmed::Ours) => {
            let text = format!("high availability is disarmed, for {} s at most", args.lifetime);
            Ok(Outcome::changed(text).with("disarmed", true))
        }
        Err(error) => Err(error),
    };
    let entry = entry(args, "disarm_high_availability", steps.elapsed(node));
    args.audit.record_result(node, entry, outcome, &mut steps.warnings)
}

fn arm(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    if is_check {
        let is_due = disarm::is_due(node);
        let text = if is_due { "high availability would be armed" } else { "it was not disarmed from here" };
        return Ok(Outcome::new(is_due, text).with("disarmed", is_due));
    }
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    // An audit trail that takes no line is no reason to leave it disarmed.
    let has_armed = steps.attempt(node, "arm high availability", || disarm::arm(node, deadline))?;
    // The node's timer or an administrator may have armed it before this task.
    let frozen = disarm::left_frozen(node)
        .unwrap_or_else(|error| Some(format!("cannot check for frozen HA resources: {error:#}")));
    steps.warnings.extend(frozen);
    if !has_armed {
        return Ok(Outcome::unchanged("it was not disarmed from here").with("disarmed", false));
    }
    let entry =
        Entry { result: "succeeded".to_owned(), ..entry(args, "arm_high_availability", steps.elapsed(node)) };
    module_support::audit::record_or_warn(node, entry, &mut steps.warnings);
    Ok(Outcome::changed("high availability is armed again").with("disarmed", false))
}

#[cfg(test)]
mod tests;
