//! `pve_network`: gives a node its bonds, VLANs, bridges, addresses and routes.

pub mod spec;

use ansible_module::{Diff, Failure, Module, Outcome};
use formats::interfaces::FILE;
use host::Node;
use module_support::audit::Entry;
use module_support::steps::Steps;
use module_support::shared_spec::SIDE_EFFECTS;
use tools::names;

use crate::network::trial::{self, Standing};
use crate::network::{self, Change};
use spec::Args;
pub(crate) use spec::INTERFACE;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = configure(node, is_check, &args, &mut steps);
    steps.finish(node, ended)
}

fn configure(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    let look = || network::look(node, &args.interfaces, args.first_bridge.as_deref());
    if is_check {
        let change = look()?;
        let is_due = !change.touched.is_empty() || trial::is_open(node)?;
        return Ok(outcome(&change, "it would get", change.edited.clone()).with("is_due", is_due));
    }
    let _lock = trial::lock(node)?;
    let is_confirmed = match trial::settle(node, &args.attempt)? {
        Standing::OnTrial => return Ok(on_trial(Outcome::unchanged("a change is on trial"), args)),
        Standing::Undone(reason) => {
            steps.warnings.push(format!("after an earlier change, {reason}"));
            false
        }
        standing => standing == Standing::Confirmed,
    };
    let change = look()?;
    if change.touched.is_empty() {
        return Ok(match is_confirmed {
            true => Outcome::changed("a new connection got in, so the new network stays").with("on_trial", 0),
            false => outcome(&change, "", String::new()),
        });
    }
    args.audit.ensure_writable(node)?;
    let done =
        steps.attempt(node, "set up the networks", || change.apply(node, &args.attempt, args.undo_after));
    let entry = Entry {
        cluster: args.cluster_name.clone(),
        operation: network::OPERATION.to_owned(),
        method: Some(network::METHOD.to_owned()),
        subjects: change.subjects(),
        duration: steps.elapsed(node),
        ..Entry::default()
    };
    let is_on_trial = args.audit.record_result(node, entry, done, &mut steps.warnings)?;
    let outcome = outcome(&change, "it got", node.read(FILE)?.unwrap_or_default());
    Ok(if is_on_trial { on_trial(outcome, args) } else { outcome })
}

fn outcome(change: &Change, verb: &str, after: String) -> Outcome {
    let outcome = match change.touched.is_empty() {
        true => Outcome::unchanged("the node has all networks"),
        false => Outcome::changed(format!("{verb} {}", change.subjects().join(", ")))
            .diff(Diff::text(FILE, &change.text, after))
            .diff(Diff::text(SIDE_EFFECTS, "", network::effects())),
    };
    outcome.with("on_trial", 0)
}

/// The collection's action gives an attempt, and connects again by itself.
fn on_trial(outcome: Outcome, args: &Args) -> Outcome {
    let outcome = outcome.with("on_trial", args.undo_after);
    if !args.attempt.is_empty() {
        return outcome;
    }
    outcome.warn(format!(
        "the node undoes this change within {} s, unless this task runs again over a new connection",
        args.undo_after
    ))
}

#[cfg(test)]
mod tests;
