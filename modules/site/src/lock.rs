//! Locks the nodes for one run. A second controller that forms the same cluster at the same time would also find no
//! cluster, and would create its own. Only the controller that has locked all nodes continues.

use formation::modules::pve_node_lock::spec::{Args, State};
use host::Node;

use super::fields::Failure;
use super::password::{self, PasswordTest};
use super::spec::Output;
use super::step::Step;
use super::{probe, resume};

/// Locks this node, and starts the link probe's responder.
pub(crate) fn lock_node(node: &Node, step: &mut Step<'_>) -> Result<Output, Failure> {
    // The password is only tested here if the member's API was unreachable before the nodes were prepared.
    if let PasswordTest::Refused(reason) = password::test_login(node, step)? {
        return Err(Failure::new(reason));
    }
    acquire(step)?;
    step.add_message("locked for this run");
    let probe_data = probe::listen(step)?;
    Ok(step.share(probe_data))
}

pub(crate) fn acquire(step: &mut Step<'_>) -> Result<(), Failure> {
    set_state(step, State::Locked)
}

/// Renews the lock. The lock has a short lifetime, so that the next run does not have to wait long for a controller
/// that has died. If the renewal comes too late, another controller may hold the lock. This controller then cannot
/// create a cluster or admit nodes.
pub(crate) fn renew(step: &mut Step<'_>) {
    if let Err(failure) = acquire(step) {
        step.add_message(&failure.msg);
    }
}

/// Renews the lock on the member that is about to admit nodes, and fails if another controller has taken it. That
/// controller may be removing a node, in which case the cluster would lack two votes at once.
pub(crate) fn confirm_on_member(step: &mut Step<'_>) -> Result<(), Failure> {
    let Some(member) = step.plan()?.primary() else { return Ok(()) };
    acquire(step).map_err(|failure| Failure {
        msg: format!("{} cannot admit further nodes: {}", member.node.name, failure.msg),
        ..failure
    })
}

/// Cleans up and unlocks this node, whatever the outcome of the run. Fails if the node did not join.
pub(crate) fn unlock_node(step: &mut Step<'_>) -> Result<Output, Failure> {
    let host_plan = step.host_plan()?;
    // Each clean-up action is attempted even if another one fails.
    let stopped = probe::stop_listening(step);
    let armed = resume::arm(step);
    let released = set_state(step, State::Unlocked);
    if let Some(failure) = host_plan.failure() {
        return Err(Failure::new(failure));
    }
    armed.and(stopped).and(released).map(|()| Output::default())
}

fn set_state(step: &mut Step<'_>, state: State) -> Result<(), Failure> {
    if step.check_mode {
        return Ok(());
    }
    let owner = step.args.run_id.clone().unwrap_or_default();
    // The lock is renewed before every batch.
    let args = Args { state, owner, lifetime: 60 + 2 * step.plan()?.hosts.len() as u64 };
    step.query(args).map(drop)
}
