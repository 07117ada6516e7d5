//! The one way to wait: for a condition, under one limit that only a hang reaches. How long something takes is judged by the
//! benchmarks.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use lab_nodes::ready::HANG_TIMEOUT;
pub use lab_nodes::ready::until;

use crate::lab::{Lab, Node};

/// Until something succeeds; a wait that runs out repeats its last error.
pub fn until_ok<T>(what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    until(what, || Ok(attempt().map_err(|error| format!("{error:#}"))))
}

/// Until a shell line succeeds on a node; a wait that runs out repeats what the line printed last.
pub fn on(lab: &Lab<'_>, node: Node, condition: &str) -> Result<()> {
    until_ok(&format!("a condition on {node}"), || lab.exec_checked(node, &["sh", "-c", condition]).map(drop))
}

/// Runs `action` the moment that a condition holds. The loop is on the node: such a moment may be over before a look from here
/// has returned.
pub fn catch(lab: &Lab<'_>, node: Node, condition: &str, action: &str) -> Result<()> {
    let script = format!("until {condition}; do sleep 0.02; done; {action}");
    let limit = HANG_TIMEOUT.as_secs();
    // A limit on the node too, or the loop would go on there and strike a later scenario.
    let output = lab.exec_within(node, &["timeout", &limit.to_string(), "sh", "-c", &script], limit + 10)?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{script} on {node}: {}: {}", output.status, errors.trim());
    Ok(())
}

/// Leaves a node some time for what may rightly never come. That the time runs out is no failure: the caller copes with both.
pub fn at_most(lab: &Lab<'_>, node: Node, condition: &str, period: Duration) -> Result<()> {
    let start = Instant::now();
    until(&format!("a period on {node} ends"), || {
        let is_over = start.elapsed() >= period || lab.exec(node, &["sh", "-c", condition])?.status.success();
        Ok(if is_over { Ok(()) } else { Err(condition.to_owned()) })
    })
}
