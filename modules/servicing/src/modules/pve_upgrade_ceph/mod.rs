//! `pve_upgrade_ceph`: one node's turn in the upgrade of Ceph.

pub mod spec;
#[cfg(test)]
mod tests;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use module_support::settings;
use operation::Operation;

use crate::upgrade::ceph::{self, Part, Request};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let Args { cluster_name, to, part, may_pause, audit, timeout } = args;
    let mut session = Session::begin(node, timeout, is_check, Request::KIND, ceph::target)?;
    session.audit = audit;
    let own = session.facts.node.clone();
    session.describe_attempt(&cluster_name, None, vec![own.clone()]);
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let request = Request { cluster_name, own: own.clone(), to, part, may_pause };
    let is_due = session.inspect("look at Ceph", |node| {
        settings::ensure_member(node, &request.cluster_name)?;
        request.is_due(node)
    })?;
    let (changed, msg) = match (is_due, is_check) {
        (false, _) => (session.attached.is_some(), format!("{own} has nothing to do for Ceph {to}")),
        (true, true) => (true, format!("{own} would do its part for Ceph {to}")),
        (true, false) => {
            session.perform(request)?;
            (true, format!("{own} has done its part for Ceph {to}"))
        }
    };
    let left = if part == Part::Require { session.inspect("look at Ceph", ceph::left)? } else { Vec::new() };
    Ok(session.outcome(changed, msg).with("left", left))
}
