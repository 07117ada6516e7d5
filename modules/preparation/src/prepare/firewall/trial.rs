//! A chain that takes the place of another is on trial until who changed it has come in by a new connection. If nobody has when
//! the time is up, or the node boots before, the node loads the former one again by itself.

use std::time::Duration;

use anyhow::Context;
use host::paths::STATE_DIR;
use host::{FileMode, Node};
use operation::journal::unix_seconds;
use operation::{Deferred, audit};
use serde::{Deserialize, Serialize};
use tools::services::systemctl;

use super::{UNIT, UNIT_FILE, chain, take_away};

/// The program's word for loading the former rules again.
pub const COMMAND: &str = "__undo-firewall";
const STATE: &str = "/var/lib/sddc-pve/firewall-trial.json";
/// Seconds: the change itself may take 45, and a connection that nobody answers 40.
const LASTS: u64 = 120;
const UNDO: Deferred = Deferred {
    unit: "sddc-pve-undo-firewall",
    command: COMMAND,
    does: "Load the former rules of the firewall again",
    ends: "End of the trial of new firewall rules",
    order: "",
    service: "Type=oneshot\nRestartSec=15\n",
};
const TIMEOUT: Duration = Duration::from_secs(50);

/// What is kept while the trial lasts.
#[derive(Deserialize, Serialize)]
struct Trial {
    /// SSH_CONNECTION of who changed the rules: address and port of the other side, then of this one.
    connection: String,
    /// Text of the former unit; none where there was no unit.
    former: String,
}

/// Begins it, before anything is changed. Who did not come by ssh can't be shut out of it.
pub(super) fn begin(node: &Node, former: &str) -> anyhow::Result<()> {
    settle(node)?;
    let Some(connection) = audit::connection(node) else { return Ok(()) };
    // A second change on trial does not make the first one the former state.
    let former = read(node)?.map_or_else(|| former.to_owned(), |trial| trial.former);
    let text = serde_json::to_vec(&Trial { connection, former }).context("the trial can't be saved")?;
    node.create_private_dir(STATE_DIR)?;
    node.write(STATE, &text, FileMode::Private)?;
    UNDO.set(node, unix_seconds(node) + LASTS, LASTS)
}

/// Ends it if this program was asked for by a new connection from the same address; otherwise returns what has to get in.
pub fn settle(node: &Node) -> anyhow::Result<Option<String>> {
    let (Some(trial), Some(now)) = (read(node)?, audit::connection(node)) else { return Ok(None) };
    let parts = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let (then, now) = (parts(&trial.connection), parts(&now));
    if then.first() != now.first() {
        return Ok(None);
    }
    if then.get(1) == now.get(1) {
        let port = then.get(3).map_or("22", String::as_str);
        return Ok(Some(format!("TCP port {port} from {}", then[0])));
    }
    // The other way round, the timer could find nothing to load and leave its unit.
    UNDO.clear(node)?;
    node.remove(STATE)?;
    Ok(None)
}

/// Loads the former rules; returns what there is to say.
pub fn undo_as_unit(node: &Node) -> anyhow::Result<&'static str> {
    let Some(trial) = read(node)? else {
        return UNDO.clear(node).map(|()| "no rules are on trial");
    };
    if trial.former.is_empty() || chain::may_hang(&trial.former) {
        take_away(node, TIMEOUT)?;
    } else {
        node.write(UNIT_FILE, trial.former.as_bytes(), FileMode::Public)?;
        systemctl(node, &["enable", UNIT], TIMEOUT)?;
        systemctl(node, &["reload-or-restart", UNIT], TIMEOUT)?;
    }
    node.remove(STATE)?;
    UNDO.clear(node)?;
    Ok("no new connection was made since the firewall was changed: the former rules are loaded again")
}

fn read(node: &Node) -> anyhow::Result<Option<Trial>> {
    let Some(text) = node.read(STATE)? else { return Ok(None) };
    serde_json::from_str(&text).map(Some).with_context(|| format!("{STATE:?} can't be read: remove it"))
}
