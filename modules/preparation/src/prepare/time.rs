//! Ensures that the clock is synchronised, using chrony or, if chrony is not available, systemd-timesyncd.

use std::time::Duration;

use host::{Cmd, Deadline, Node, Progress};
use tools::time_sync;

const SERVICES: [&str; 2] = ["chrony.service", "systemd-timesyncd.service"];
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Describes the state of the clock if it is not synchronised. Returns `None` if it is.
pub(super) fn unsynchronised_state(node: &Node, timeout: Duration) -> anyhow::Result<Option<String>> {
    Ok(match time_sync::query(node, timeout)? {
        Some(sync) if sync.is_synchronised => None,
        Some(sync) => Some(format!("not synchronised according to {}", sync.source)),
        None => Some("not managed by any time service".to_owned()),
    })
}

/// Enables and starts a time service, then waits for the clock to synchronise. A failure is only returned as a warning,
/// because the cluster checks decide whether an unsynchronised clock is acceptable.
pub(super) fn synchronise(node: &Node, deadline: Deadline) -> anyhow::Result<Option<String>> {
    let mut errors = Vec::new();
    let mut started_service = None;
    for service in SERVICES {
        let output = node.run(&Cmd::new("systemctl", ["enable", "--now", service], COMMAND_TIMEOUT))?;
        if output.is_success() {
            started_service = Some(service);
            break;
        }
        errors.push(output.tail().replace('\n', " | "));
    }
    let Some(service) = started_service else {
        return Ok(Some(format!("no time service could be started: {}", errors.join("; "))));
    };
    let wait_result = deadline.wait(node, "the clock to synchronise", POLL_INTERVAL, || {
        Ok(match unsynchronised_state(node, COMMAND_TIMEOUT)? {
            None => Progress::Done(()),
            Some(state) => Progress::Pending(state),
        })
    });
    Ok(wait_result
        .err()
        .map(|error| format!("{service} was started: {error:#}: check that it can reach its time servers")))
}
