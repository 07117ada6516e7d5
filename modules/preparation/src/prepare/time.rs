//! A clock that follows a reference: chrony, or systemd-timesyncd where there is no chrony.

use std::time::Duration;

use host::{Cmd, Deadline, Node, Progress};
use tools::time_sync;

const SERVICES: [&str; 2] = ["chrony.service", "systemd-timesyncd.service"];
const START: Duration = Duration::from_secs(30);
const LOOK: Duration = Duration::from_millis(250);

/// How the clock is kept, where it follows no reference.
pub(super) fn unsynchronised(node: &Node, timeout: Duration) -> anyhow::Result<Option<String>> {
    Ok(match time_sync::query(node, timeout)? {
        Some(sync) if sync.is_synchronised => None,
        Some(sync) => Some(format!("not synchronised, says {}", sync.source)),
        None => Some("kept by no time service".to_owned()),
    })
}

/// Starts a time service, now and at every boot, and waits until it has a reference. A clock without one is a note: whether
/// the cluster can do without is for its checks to say.
pub(super) fn synchronise(node: &Node, deadline: Deadline) -> anyhow::Result<Option<String>> {
    let mut lines = Vec::new();
    let mut started = None;
    for service in SERVICES {
        let output = node.run(&Cmd::new("systemctl", ["enable", "--now", service], START))?;
        if output.is_success() {
            started = Some(service);
            break;
        }
        lines.push(output.tail().replace('\n', " | "));
    }
    let Some(service) = started else {
        return Ok(Some(format!("no time service could be started: {}", lines.join("; "))));
    };
    let waited = deadline.wait(node, "the clock to synchronise", LOOK, || {
        Ok(match unsynchronised(node, START)? {
            None => Progress::Done(()),
            Some(state) => Progress::Pending(state),
        })
    });
    Ok(waited.err().map(|error| format!("{service} was started: {error:#}: can it reach its time servers?")))
}
