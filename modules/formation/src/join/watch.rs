//! Watches this node's wait for quorum. The wait would never succeed if corosync has exited, because nothing restarts it.
//! It would succeed too early for `pvecm add` if no member can send the cluster's database.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use tools::{corosync_log, services};

use super::{api, database};
use crate::side_effects;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(250);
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

/// How a supervised `pvecm add` has ended.
pub(super) enum Supervised<T> {
    /// It has exited by itself.
    Finished(T),
    /// It was stopped while it waited for quorum, because it would have created a CA in the node's new database.
    Stopped,
}

/// Runs `pvecm add`, which starts corosync, waits for quorum indefinitely, and then writes to /etc/pve. Sets its
/// cancellation flag if corosync exits, or if there is quorum before the cluster's database can arrive.
///
/// corosync's files are synced as soon as the program has written them. If a power failure left them empty after the
/// node had become a member, the join could only be rolled back, and the cluster would keep the node as an offline member.
pub(super) fn supervise<T>(
    node: &Node,
    own_name: &str,
    program: impl FnOnce(&Arc<AtomicBool>) -> anyhow::Result<T>,
) -> anyhow::Result<Supervised<T>> {
    let previous_start = last_start_if_stopped(node);
    let is_cancelled = Arc::new(AtomicBool::new(false));
    let has_exited =
        || last_start_if_stopped(node).is_some_and(|start| start != 0 && Some(start) != previous_start);
    let watch = |is_running: &dyn Fn() -> bool| {
        let mut is_synced = false;
        let mut next_exit_check = node.monotonic();
        while is_running() {
            if !node.exists(AUTHKEY) {
                continue;
            }
            // A failed sync is retried, and reported at the end of the join.
            is_synced =
                is_synced || node.exists(LOCAL_CONF) && side_effects::sync_corosync_files(node).is_ok();
            // corosync has quorum about three seconds before the program sees it, because pmxcfs starts first and then
            // waits five seconds before it tries to connect again (pmxcfs: loop.c).
            if !database::is_received(node, own_name) && database::has_quorum_without_source(node) {
                is_cancelled.store(true, Ordering::SeqCst);
                api::kill_unit_processes(node);
                return Some(Cancellation::NoSource);
            }
            if node.monotonic() >= next_exit_check {
                next_exit_check = node.monotonic() + POLL_INTERVAL;
                if has_exited() {
                    is_cancelled.store(true, Ordering::SeqCst);
                    return Some(Cancellation::CorosyncExited);
                }
            }
        }
        None
    };
    let (outcome, cancellation) =
        node.run_with_watcher(SUPERVISION_INTERVAL, watch, || program(&is_cancelled));
    match cancellation {
        None => outcome.map(Supervised::Finished),
        Some(Cancellation::NoSource) => Ok(Supervised::Stopped),
        Some(Cancellation::CorosyncExited) => Err(exit_error(node)),
    }
}

/// The reason why `pvecm add` was cancelled.
enum Cancellation {
    NoSource,
    CorosyncExited,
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
