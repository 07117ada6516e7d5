//! `pve_update_info`: which packages of this node have updates, and whether it has to be rebooted.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::audit::AuditPolicy;

use crate::modules::pve_update;
use pve_update::spec::State;
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let Args { cluster_name, timeout } = args;
    let look = pve_update::spec::Args { cluster_name, state: State::Looked, audit: AuditPolicy::Required, timeout };
    pve_update::run(node, look, is_check)
}
