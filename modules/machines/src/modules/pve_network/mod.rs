//! `pve_network`: configures a node's bonds, VLANs, bridges, addresses and routes.

pub mod spec;

use ansible_module::{Diff, Module, ModuleResult, Outcome};
use formats::interfaces::FILE;
use host::Node;
use module_support::audit::Entry;
use module_support::shared_spec::SIDE_EFFECTS;
use module_support::steps::{Steps, WorkResult};
use tools::names;

use crate::network::trial::{self, TrialStatus};
use crate::network::{self, Change};
pub(crate) use spec::INTERFACE;
use spec::{Args, Output};

/// The specification and entry point of `pve_network`.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, mut args: Args, check_mode: bool) -> ModuleResult<Output> {
    if args.cluster_name.is_empty() {
        args.cluster_name = observe::own_cluster_name(node).unwrap_or_default();
    }
    Steps::record(node, |steps| configure(node, check_mode, &args, steps))
}

fn configure(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let plan_change = || network::prepare(node, &args.interfaces, args.first_bridge.as_deref());
    if check_mode {
        let change = plan_change()?;
        let is_due = !change.changed_names.is_empty() || trial::is_pending(node)?;
        let output = Output { on_trial: 0, is_due: Some(is_due) };
        return Ok(outcome(&change, "would configure", change.edited.clone()).returning(output));
    }
    let _lock = trial::lock(node)?;
    let is_confirmed = match trial::resolve_pending(node, &args.attempt)? {
        TrialStatus::OnTrial => {
            return Ok(on_trial(Outcome::unchanged("a network change is awaiting confirmation"), args));
        }
        TrialStatus::RolledBack(reason) => {
            steps.warnings.push(format!("an earlier network change failed: {reason}"));
            false
        }
        status => status == TrialStatus::Confirmed,
    };
    let change = plan_change()?;
    if change.changed_names.is_empty() {
        return Ok(if is_confirmed {
            Outcome::changed("a new connection confirmed the network change").returning(Output::default())
        } else {
            outcome(&change, "", String::new())
        });
    }
    args.audit.ensure_writable(node)?;
    let applied =
        steps.attempt(node, "configure the network", || change.apply(node, &args.attempt, args.undo_after));
    let entry = Entry {
        cluster: args.cluster_name.clone(),
        operation: network::OPERATION.to_owned(),
        method: Some(network::METHOD.to_owned()),
        subjects: change.subjects(),
        duration: steps.elapsed(node),
        ..Entry::default()
    };
    let is_on_trial = args.audit.record_result(node, entry, applied, &mut steps.warnings)?;
    let outcome = outcome(&change, "configured", node.read(FILE)?.unwrap_or_default());
    Ok(if is_on_trial { on_trial(outcome, args) } else { outcome })
}

fn outcome(change: &Change, verb: &str, after: String) -> Outcome<Output> {
    let outcome = if change.changed_names.is_empty() {
        Outcome::unchanged("the network configuration is up to date")
    } else {
        Outcome::changed(format!("{verb} {}", change.subjects().join(", ")))
            .diff(Diff::text(FILE, &change.text, after))
            .diff(Diff::text(SIDE_EFFECTS, "", network::side_effects()))
    };
    outcome.returning(Output::default())
}

/// Marks the outcome as on trial. Adds a warning unless an attempt ID is given, which means that the collection's
/// action plugin reconnects automatically.
fn on_trial(outcome: Outcome<Output>, args: &Args) -> Outcome<Output> {
    let outcome = outcome.returning(Output { on_trial: args.undo_after, is_due: None });
    if !args.attempt.is_empty() {
        return outcome;
    }
    outcome.warn(format!(
        "the node will roll back this change within {} s unless this task runs again over a new connection",
        args.undo_after
    ))
}

#[cfg(test)]
mod tests;
