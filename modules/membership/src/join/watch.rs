//! Detects that corosync has exited while this node waits for quorum. Nothing restarts corosync, so the wait would
//! never succeed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use tools::{corosync_log, services};

use crate::side_effects;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// The error returned when corosync has exited. It contains the reason.
#[derive(Debug, thiserror::Error)]
#[error("corosync has exited: {0}")]
pub(super) struct Exited(String);

/// Calls `wait` until it succeeds, but fails early if corosync exits. corosync must already have been started.
pub(super) fn while_running<T>(
    node: &Node,
    deadline: Deadline,
    wait: impl Fn(Deadline) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    deadline.wait(node, "this node to have quorum", Duration::ZERO, || {
        match wait(deadline.within(node, POLL_INTERVAL)).map_err(anyhow::Error::downcast::<Expired>) {
            Ok(value) => Ok(Progress::Done(value)),
            Err(Err(error)) => Err(error),
            Err(Ok(_)) if last_start_if_stopped(node).is_some() => Err(exit_error(node)),
            Err(Ok(expired)) => Ok(Progress::Pending(expired.last_state)),
        }
    })
}

/// Runs a program that starts corosync and then waits for quorum indefinitely. Sets the program's cancellation flag if
/// corosync exits.
///
/// corosync's files are synced as soon as the program has written them. If a power failure left them empty after the
/// node had become a member, the join could only be rolled back, and the cluster would keep the node as an offline member.
pub(super) fn cancel_on_exit<T>(
    node: &Node,
    program: impl FnOnce(&Arc<AtomicBool>) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let (previous_start, has_exited) = (last_start_if_stopped(node), Arc::new(AtomicBool::new(false)));
    let watch = |is_running: &dyn Fn() -> bool| {
        let mut is_synced = false;
        while is_running() {
            // A failed sync is retried, and reported at the end of the join.
            is_synced =
                is_synced || node.exists(LOCAL_CONF) && side_effects::sync_corosync_files(node).is_ok();
            if node.exists(AUTHKEY)
                && last_start_if_stopped(node)
                    .is_some_and(|start| start != 0 && Some(start) != previous_start)
            {
                return has_exited.store(true, Ordering::SeqCst);
            }
        }
    };
    let (outcome, ()) = node.run_with_watcher(POLL_INTERVAL, watch, || program(&has_exited));
    if has_exited.load(Ordering::SeqCst) { Err(exit_error(node)) } else { outcome }
}

/// Returns an error that reports that corosync has exited, and why.
pub(super) fn exit_error(node: &Node) -> anyhow::Error {
    Exited(corosync_log::exit_reason(node, TOOL_TIMEOUT)).into()
}

/// Returns a value that identifies corosync's last start, if corosync has stopped since. If systemd does not respond,
/// this returns `None`, and the deadline still ends the wait.
fn last_start_if_stopped(node: &Node) -> Option<u64> {
    services::last_start_if_stopped(node, "corosync", TOOL_TIMEOUT).ok().flatten()
}
