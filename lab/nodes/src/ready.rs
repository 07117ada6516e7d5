//! Waits for nodes to become ready, and reports the cause if they do not.

use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use super::access::Access;
use super::engine;
use super::layout::{LINKS, Node};

/// Timeout for every wait in the tests. Only a hang should reach it, even on a busy host that has to boot a virtual
/// machine.
pub const HANG_TIMEOUT: Duration = Duration::from_mins(15);

/// Like [`wait`], for a condition that is bound to become true unless something hangs.
pub fn until<T>(condition: &str, poll: impl FnMut() -> Result<Result<T, String>>) -> Result<T> {
    wait(condition, HANG_TIMEOUT, poll)
}

/// Calls `poll` repeatedly until it returns `Ok(Ok(_))`. An outer error ends the wait immediately. `Ok(Err(_))`
/// describes the current state, and the last such state is included in the timeout error.
pub fn wait<T>(
    condition: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> Result<Result<T, String>>,
) -> Result<T> {
    let start = Instant::now();
    loop {
        let last_state = match poll()? {
            Ok(value) => return Ok(value),
            Err(last_state) => last_state,
        };
        if start.elapsed() >= timeout {
            bail!("timed out after {} s waiting for \"{condition}\": {last_state}", timeout.as_secs());
        }
        // Each query of a container takes CPU time from the nodes, so a long wait polls less often.
        std::thread::sleep((start.elapsed() / 5).clamp(Duration::from_millis(150), Duration::from_secs(2)));
    }
}

/// Returns the state that systemd reports once the node has booted, such as `running` or `degraded`, or the reason why
/// it reports none yet.
fn system_state(node: Node) -> Result<String> {
    let output = engine::exec(&node.container(), &["systemctl", "is-system-running", "--wait"], 60)?;
    let state = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    Ok(if state.is_empty() { String::from_utf8_lossy(&output.stderr).trim().to_owned() } else { state })
}

/// Returns the failed units of a node, each with the end of its journal.
pub fn failed_units(node: Node) -> Result<String> {
    let script = "for unit in $(systemctl --failed --plain --no-legend | cut -d' ' -f1); do \
                  echo \"$unit:\"; journalctl --no-pager -b -u \"$unit\" -n 8 -o cat; done";
    let output = engine::exec(&node.container(), &["sh", "-c", script], 20)?;
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

/// Waits until systemd has started all units. Fails if any unit has failed.
pub fn running(node: Node, timeout: Duration) -> Result<()> {
    wait(&format!("{node} has booted"), timeout, || match system_state(node)?.as_str() {
        "running" => Ok(Ok(())),
        "degraded" => {
            bail!(
                "{node} booted, but some units failed; take the lab down and start it again: {}",
                failed_units(node)?
            )
        }
        other => Ok(Err(format!("systemd reports {other:?}"))),
    })
}

/// Waits until the node accepts an SSH login with the lab's key.
pub fn reachable(access: &Access, node: Node, timeout: Duration) -> Result<()> {
    listening(node, 22, timeout)?;
    // Allow only a few rejections. A joining node has no authorised keys for a moment, but sshd locks out clients that
    // fail too often.
    let mut rejections = 0;
    wait(&format!("{node} accepts the lab's SSH key"), timeout, || {
        let output = access.ssh(node).arg("-oBatchMode=yes").arg("true").output()?;
        if output.status.success() {
            return Ok(Ok(()));
        }
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        rejections += usize::from(stderr.contains("Permission denied"));
        if rejections == 3 {
            bail!("{node} rejects the lab's SSH key; take the lab down and start it again: {stderr}");
        }
        Ok(Err(stderr))
    })
}

/// Waits until the node accepts connections on a TCP port.
pub fn listening(node: Node, port: u16, timeout: Duration) -> Result<()> {
    let address: SocketAddr = format!("{}:{port}", node.address(LINKS[0])).parse()?;
    wait(&format!("{node} is listening on port {port}"), timeout, || {
        let connection = TcpStream::connect_timeout(&address, Duration::from_secs(1));
        Ok(connection.map(drop).map_err(|error| error.to_string()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_reports_the_last_state() {
        let mut polls = 0;
        let error = wait::<()>("the node is ready", Duration::from_millis(200), || {
            polls += 1;
            Ok(Err(format!("poll {polls}")))
        });
        let text = error.unwrap_err().to_string();
        assert_eq!(text, format!("timed out after 0 s waiting for \"the node is ready\": poll {polls}"));
    }

    #[test]
    fn a_fatal_error_ends_the_wait_immediately() {
        let error = wait::<()>("x", Duration::from_secs(60), || bail!("gone")).unwrap_err();
        assert_eq!(error.to_string(), "gone");
    }
}
