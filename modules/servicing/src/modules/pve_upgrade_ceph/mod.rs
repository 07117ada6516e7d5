//! `pve_upgrade_ceph`: performs one step of the Ceph upgrade on one node.

pub mod spec;
#[cfg(test)]
mod tests;

use ansible_module::{Module, ModuleResult};
use host::Node;
use module_support::session::Session;
use module_support::settings;
use operation::Operation;

use crate::upgrade::ceph::{self, Part, Request};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let Args { cluster_name, to, part, may_pause, audit, timeout } = args;
    let mut session = Session::begin(node, timeout, check_mode, Request::KIND, ceph::target)?;
    session.audit = audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&cluster_name, None, vec![own_name.clone()]);
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let request = Request { cluster_name, own: own_name.clone(), to, part, may_pause };
    let is_due = session.inspect("inspect Ceph", |node| {
        settings::ensure_member(node, &request.cluster_name)?;
        request.is_due(node)
    })?;
    let (changed, msg) = match (is_due, check_mode) {
        (false, _) => (
            session.attached.is_some(),
            format!("{own_name} has nothing to do in this step of the upgrade to Ceph {to}"),
        ),
        (true, true) => (true, format!("{own_name} would perform this step of the upgrade to Ceph {to}")),
        (true, false) => {
            session.perform(request)?;
            (true, format!("{own_name} has completed this step of the upgrade to Ceph {to}"))
        }
    };
    let manual_steps = if part == Part::Require {
        session.inspect("list the remaining manual steps", ceph::manual_steps)?
    } else {
        Vec::new()
    };
    Ok(session.outcome(changed, msg).returning(Output { left: manual_steps }))
}
