//! `pve_ceph_keys`: one step in replacing the keys that Ceph calls insecure.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use module_support::settings;
use operation::Operation;

use crate::Change;
use crate::keys::{self, Request};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let Args { cluster_name, step, audit, timeout } = args;
    let mut session = Session::begin(node, timeout, is_check, Change::KIND, keys::target)?;
    session.audit = audit;
    let own = session.facts.node.clone();
    session.describe_attempt(&cluster_name, None, vec![own.clone()]);
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text).with("next", [""; 0]));
    }
    let plan = session.inspect("look at the keys", |node| {
        settings::ensure_member(node, &cluster_name)?;
        keys::plan(node, step)
    })?;
    if !plan.faults.is_empty() {
        return Err(session.refusal("nothing was changed: Ceph's keys can't be replaced", &plan.faults));
    }
    let lines = plan.lines.join(", ");
    if lines.is_empty() {
        let outcome = session.outcome(session.attached.is_some(), "this step has nothing left to do");
        return Ok(outcome.with("next", plan.next));
    }
    if is_check {
        return Ok(session.outcome(true, format!("{own} would {lines}")).with("next", [""; 0]));
    }
    session.perform(Change::Keys(Request { cluster_name, own: own.clone(), step }))?;
    let next = session.inspect("look at the keys", |node| keys::plan(node, step))?.next;
    Ok(session.outcome(true, format!("{own} did: {lines}")).with("next", next))
}
