//! Verifies that root can still log in to each node, using a new SSH connection that does not reuse an existing one.
//! The scenarios, the soak test, the demo and Molecule all share this check.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::Lab;
use crate::layout::Node;
use crate::ready;

/// Timeout for a node's sshd to respond, for example after booting. A rejected key fails immediately.
const SSHD_TIMEOUT: Duration = Duration::from_secs(30);

impl Lab<'_> {
    /// Verifies that root can log in to each node over a new SSH connection. `when` describes the point in time for
    /// error messages.
    pub fn verify_root_login(&self, nodes: &[Node], when: &str) -> Result<()> {
        std::thread::scope(|scope| {
            let logins: Vec<_> =
                nodes.iter().map(|node| scope.spawn(|| self.verify_new_connection(*node, when))).collect();
            logins
                .into_iter()
                .try_for_each(|login| login.join().unwrap_or_else(|_| bail!("a login thread panicked")))
        })
    }

    fn verify_new_connection(&self, node: Node, when: &str) -> Result<()> {
        ready::wait(&format!("root can log in to {node} over SSH {when}"), SSHD_TIMEOUT, || {
            let output = self.ssh(node).arg("true").stdin(Stdio::null()).output()?;
            let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            ensure!(
                !stderr.contains("Permission denied"),
                "{node} rejects root's key on a new SSH connection {when}: {stderr}"
            );
            Ok(if output.status.success() { Ok(()) } else { Err(stderr) })
        })
    }
}
