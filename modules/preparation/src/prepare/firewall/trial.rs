//! Automatic rollback of firewall changes. A change that could lock a client out is provisional until the client that
//! made it has opened a new connection; this period is called the trial. If no such connection is made before the
//! timeout or the next boot, the node restores the previous chain.

use std::time::Duration;

use anyhow::Context;
use host::paths::STATE_DIR;
use host::{FileMode, Node};
use operation::journal::unix_seconds;
use operation::{Deferred, audit};
use serde::{Deserialize, Serialize};
use tools::services::systemctl;

use super::{UNIT, UNIT_FILE, chain, remove_chain};

/// The subcommand of the `pve` binary that restores the previous rules.
pub const COMMAND: &str = "__undo-firewall";
const STATE_FILE: &str = "/var/lib/sddc-pve/firewall-trial.json";
/// Duration of the trial in seconds. The change itself may take 45 s, and an unanswered connection attempt another 40
/// s.
const TRIAL_SECONDS: u64 = 120;
const ROLLBACK: Deferred = Deferred {
    unit: "sddc-pve-undo-firewall",
    command: COMMAND,
    service_description: "Load the former rules of the firewall again",
    timer_description: "End of the trial of new firewall rules",
    unit_lines: "",
    service_lines: "Type=oneshot\nRestartSec=15\n",
};
const TIMEOUT: Duration = Duration::from_secs(50);

/// The state that is stored for the duration of a trial.
#[derive(Deserialize, Serialize)]
struct Trial {
    /// SSH_CONNECTION of the client that changed the rules: its address and port, followed by those of this node.
    connection: String,
    /// Content of the previous unit file, or an empty string if there was none.
    #[serde(rename = "former")]
    previous_unit: String,
}

/// Starts a trial. Call this before changing anything. A caller that is not connected over SSH cannot be locked out, so
/// it needs no trial.
pub(super) fn begin(node: &Node, previous_unit: &str) -> anyhow::Result<()> {
    confirm(node)?;
    let Some(connection) = audit::ssh_connection(node) else { return Ok(()) };
    // If a trial is already in progress, keep its rollback state, because the current rules are still unconfirmed.
    let previous_unit = read(node)?.map_or_else(|| previous_unit.to_owned(), |trial| trial.previous_unit);
    let text = serde_json::to_vec(&Trial { connection, previous_unit })
        .context("cannot serialise the state of the firewall trial")?;
    node.create_private_dir(STATE_DIR)?;
    node.write(STATE_FILE, &text, FileMode::Private)?;
    ROLLBACK.schedule(node, unix_seconds(node) + TRIAL_SECONDS, TRIAL_SECONDS)
}

/// Confirms the new rules if this process was started over a new connection from the same address. On the original
/// connection, returns a description of the connection that still has to succeed.
pub fn confirm(node: &Node) -> anyhow::Result<Option<String>> {
    let (Some(trial), Some(current)) = (read(node)?, audit::ssh_connection(node)) else { return Ok(None) };
    let split_fields = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let (original, current) = (split_fields(&trial.connection), split_fields(&current));
    if original.first() != current.first() {
        return Ok(None);
    }
    if original.get(1) == current.get(1) {
        let port = original.get(3).map_or("22", String::as_str);
        return Ok(Some(format!("TCP port {port} from {}", original[0])));
    }
    // The timer is removed before the state file. In the opposite order, the timer could fire, find nothing to restore
    // and leave its unit behind.
    ROLLBACK.clear(node)?;
    node.remove(STATE_FILE)?;
    Ok(None)
}

/// Restores the previous rules and returns a status message. This is the entry point of the rollback unit.
pub fn roll_back(node: &Node) -> anyhow::Result<&'static str> {
    let Some(trial) = read(node)? else {
        return ROLLBACK.clear(node).map(|()| "there are no unconfirmed firewall rules");
    };
    if trial.previous_unit.is_empty() || chain::may_hang(&trial.previous_unit) {
        remove_chain(node, TIMEOUT)?;
    } else {
        node.write(UNIT_FILE, trial.previous_unit.as_bytes(), FileMode::Public)?;
        systemctl(node, &["enable", UNIT], TIMEOUT)?;
        systemctl(node, &["reload-or-restart", UNIT], TIMEOUT)?;
    }
    node.remove(STATE_FILE)?;
    ROLLBACK.clear(node)?;
    Ok("no new connection was made after the firewall was changed: the previous rules have been restored")
}

fn read(node: &Node) -> anyhow::Result<Option<Trial>> {
    let Some(text) = node.read(STATE_FILE)? else { return Ok(None) };
    serde_json::from_str(&text).map(Some).with_context(|| format!("cannot parse {STATE_FILE:?}: remove it"))
}
