//! `pve_update_info`: reports which packages on this node have updates, and whether it needs a reboot.

pub mod spec;

use ansible_module::{Module, ModuleResult};
use host::Node;
use module_support::audit::AuditPolicy;

use crate::modules::pve_update;
use pve_update::spec::Output;
use spec::Args;

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let Args { cluster_name, will_reboot, timeout } = args;
    let update_args = pve_update::spec::Args {
        cluster_name,
        state: None,
        will_reboot,
        audit: AuditPolicy::Required,
        timeout,
    };
    pve_update::run(node, update_args, check_mode)
}
