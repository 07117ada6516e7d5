//! `pve_ha_disarm`: disarms HA while quorum is at risk, and rearms it afterwards.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::ensure;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::{Steps, WorkResult};
use tools::names;

use crate::awaiting_disks;
use crate::disarm::{self, Disarmed};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| match args.state {
        State::Present => disarm_ha(node, check_mode, &args, steps),
        State::Absent => rearm_ha(node, check_mode, &args, steps),
    })
}

fn audit_entry(args: &Args, operation: &str, duration: f64) -> Entry {
    Entry {
        cluster: args.cluster_name.clone(),
        operation: operation.to_owned(),
        duration,
        ..Entry::default()
    }
}

fn disarm_ha(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    // An interrupted reset leaves pmxcfs stopped. This task must not fail in that case, because the next task finishes
    // the reset.
    let is_leaving = !node.is_pmxcfs_mounted()
        && operation::unfinished(node)?.is_some_and(|journal| journal.kind == "reset");
    let conf = if is_leaving { None } else { observe::shared_conf(node)? };
    let Some(conf) = conf else {
        return Ok(Outcome::unchanged("this node is not in a cluster, so it cannot lose quorum")
            .returning(Output { disarmed: false }));
    };
    let cluster = conf.cluster_name().unwrap_or_default();
    ensure!(
        cluster == args.cluster_name,
        "this node is in cluster {cluster:?}, not in {:?}: nothing was disarmed",
        args.cluster_name
    );
    if check_mode {
        let is_needed = disarm::is_needed(node)?;
        let message =
            if is_needed { "HA would be disarmed" } else { "no node would fence itself if quorum were lost" };
        return Ok(Outcome::new(is_needed, message).returning(Output { disarmed: false }));
    }
    args.audit.ensure_writable(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let result = steps.attempt(node, "disarm HA", || disarm::disarm(node, args.lifetime, deadline));
    let outcome = match result {
        Ok(Disarmed::NotNeeded) => {
            let message = "no node would fence itself if quorum were lost";
            return Ok(Outcome::unchanged(message).returning(Output { disarmed: false }));
        }
        Ok(Disarmed::Externally) => {
            let message =
                "HA was already disarmed outside this collection and will not be rearmed automatically";
            return Ok(Outcome::unchanged(message).returning(Output { disarmed: true }));
        }
        Ok(Disarmed::ByCollection) => {
            let message = format!("HA is disarmed for at most {} s", args.lifetime);
            Ok(Outcome::changed(message).returning(Output { disarmed: true }))
        }
        Err(error) => Err(error),
    };
    let entry = audit_entry(args, "disarm_high_availability", steps.elapsed(node));
    args.audit.record_result(node, entry, outcome, &mut steps.warnings)
}

fn rearm_ha(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    if check_mode {
        let is_pending = disarm::is_rearm_pending(node);
        let message =
            if is_pending { "HA would be rearmed" } else { "HA has not been disarmed by this collection" };
        return Ok(Outcome::new(is_pending, message).returning(Output { disarmed: is_pending }));
    }
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    // The audit log is not checked first, because an unwritable log is no reason to leave HA disarmed.
    let has_armed = steps.attempt(node, "rearm HA", || disarm::arm(node, deadline))?;
    // Always check for frozen resources, because the node's timer or an administrator may have armed HA before
    // this task.
    let frozen = disarm::frozen_warning(node)
        .unwrap_or_else(|error| Some(format!("cannot check for frozen HA resources: {error:#}")));
    steps.warnings.extend(frozen);
    if !has_armed {
        return Ok(Outcome::unchanged("HA has not been disarmed by this collection")
            .returning(Output { disarmed: false }));
    }
    steps.warnings.extend(awaiting_disks::after_arming(node));
    let entry = Entry {
        result: "succeeded".to_owned(),
        ..audit_entry(args, "arm_high_availability", steps.elapsed(node))
    };
    module_support::audit::record_or_warn(node, entry, &mut steps.warnings);
    Ok(Outcome::changed("HA has been rearmed").returning(Output { disarmed: false }))
}

#[cfg(test)]
mod tests;
