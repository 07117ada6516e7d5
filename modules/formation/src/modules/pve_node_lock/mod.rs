//! `pve_node_lock`: takes or releases the lock that a controller holds while it changes a cluster's members.

pub mod spec;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use host::Node;
use tools::names;

use crate::node_lock;
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

pub(super) const MESSAGE: &str = "nothing on this node has changed";

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    update(node, &args, check_mode).map(|()| Outcome::unchanged(MESSAGE)).map_err(|error| {
        let claimed_by_another = Some(error.is::<node_lock::AlreadyLocked>());
        Failure::from(error).returning(Output { claimed_by_another })
    })
}

pub(super) fn update(node: &Node, args: &Args, check_mode: bool) -> anyhow::Result<()> {
    names::ensure_root(node)?;
    match args.state {
        _ if check_mode => Ok(()),
        State::Locked => node_lock::acquire(node, &args.owner, args.lifetime),
        State::Unlocked => node_lock::release(node, &args.owner),
    }
}
