//! Waits for conditions. All waits share one generous timeout, which only expires if something hangs. Durations are
//! evaluated by the benchmarks instead.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use lab_nodes::ready::HANG_TIMEOUT;
pub use lab_nodes::ready::until;

use crate::lab::{Lab, Node};

/// Retries `attempt` until it succeeds. On timeout, the error includes the last failure.
pub fn until_ok<T>(description: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    until(description, || Ok(attempt().map_err(|error| format!("{error:#}"))))
}

/// Waits until a shell command succeeds on a node. On timeout, the error includes the command's last output.
pub fn on(lab: &Lab<'_>, node: Node, condition: &str) -> Result<()> {
    until_ok(&format!("a condition on {node}"), || lab.exec_checked(node, &["sh", "-c", condition]).map(drop))
}

/// Runs `action` as soon as `condition` holds. The loop runs on the node, because the condition may hold for less time
/// than one remote query takes.
pub fn run_when(lab: &Lab<'_>, node: Node, condition: &str, action: &str) -> Result<()> {
    let script = format!("until {condition}; do sleep 0.02; done; {action}");
    let limit = HANG_TIMEOUT.as_secs();
    // Apply the timeout on the node too. Otherwise the loop would keep running there and affect a later scenario.
    let output = lab.exec_within(node, &["timeout", &limit.to_string(), "sh", "-c", &script], limit + 10)?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{script} on {node}: {}: {}", output.status, errors.trim());
    Ok(())
}

/// Waits up to `period` for a condition that may legitimately never hold. A timeout is not an error, so the caller must
/// handle both cases.
pub fn at_most(lab: &Lab<'_>, node: Node, condition: &str, period: Duration) -> Result<()> {
    let start = Instant::now();
    until(&format!("the waiting period on {node} ends"), || {
        let is_over = start.elapsed() >= period || lab.exec(node, &["sh", "-c", condition])?.status.success();
        Ok(if is_over { Ok(()) } else { Err(condition.to_owned()) })
    })
}
