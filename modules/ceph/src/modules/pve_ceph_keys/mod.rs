//! `pve_ceph_keys`: runs one step of replacing the keys that Ceph reports as insecure.

pub mod spec;

use ansible_module::{Module, ModuleResult};
use host::Node;
use module_support::session::Session;
use module_support::settings;
use operation::Operation;

use crate::Change;
use crate::keys::{self, Request};
use spec::{Args, Output};

/// The specification and entry point of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let Args { cluster_name, step, audit, timeout } = args;
    let mut session = Session::begin(node, timeout, check_mode, Change::KIND, keys::target)?;
    session.audit = audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&cluster_name, None, vec![own_name.clone()]);
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message).returning(Output::default()));
    }
    let plan = session.inspect("inspect the keys", |node| {
        settings::ensure_member(node, &cluster_name)?;
        keys::plan(node, step)
    })?;
    if !plan.problems.is_empty() {
        return Err(session.refusal("nothing was changed: the Ceph keys cannot be replaced", &plan.problems));
    }
    let actions = plan.actions.join(", ");
    if actions.is_empty() {
        let outcome = session.outcome(session.attached.is_some(), "this step is already complete");
        return Ok(outcome.returning(Output { next: plan.next_instructions }));
    }
    if check_mode {
        return Ok(session.outcome(true, format!("{own_name} would {actions}")).returning(Output::default()));
    }
    session.perform(Change::Keys(Request { cluster_name, own: own_name.clone(), step }))?;
    let next = session.inspect("inspect the keys", |node| keys::plan(node, step))?.next_instructions;
    Ok(session.outcome(true, format!("completed on {own_name}: {actions}")).returning(Output { next }))
}
