//! The options that concern a controller's lock on the node. The states `locked` and `unlocked` are only for plays that
//! were written before `pve_node_lock` existed.

use ansible_module::{Failure, ModuleResult, Outcome};
use host::Node;
use module_support::session::SessionOutput;

use super::spec::{Args, Output, State};
use crate::modules::pve_node_lock::{self, spec as lock};
use crate::node_lock;

/// Does the work of `pve_node_lock`.
pub(super) fn update(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let state = if args.state == State::Locked { lock::State::Locked } else { lock::State::Unlocked };
    let args = lock::Args { state, owner: args.claim.unwrap_or_default(), lifetime: args.lifetime };
    pve_node_lock::update(node, &args, check_mode).map_err(failure)?;
    Ok(Outcome { shared: Some(SessionOutput::default()), ..Outcome::unchanged(pve_node_lock::MESSAGE) })
}

/// Fails unless the caller holds the lock or, if it names no owner, the node is not locked.
pub(super) fn ensure_owned(node: &Node, args: &Args) -> Result<(), Failure<Output>> {
    node_lock::check(node, args.claim.as_deref()).map_err(failure)
}

/// Converts an error into a failure that tells the caller whether to retry. Retrying only helps if another controller
/// holds the lock.
fn failure(error: anyhow::Error) -> Failure<Output> {
    let is_locked = error.is::<node_lock::AlreadyLocked>();
    Failure::from(error).returning(Output { claimed_by_another: Some(is_locked), ..Output::default() })
}
