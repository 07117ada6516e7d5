//! A new network is on trial until a new connection has got in, and corosync has its links again. If the time is up before, or the node
//! boots, the node loads its former file by itself.

use std::time::Duration;

use anyhow::{Context, anyhow};
use formats::interfaces::{FILE, Interfaces};
use host::paths::{RUNTIME_DIR, STATE_DIR};
use host::{Deadline, FileMode, Lock, Node, Progress};
use operation::journal::unix_seconds;
use operation::{Deferred, audit};
use serde::{Deserialize, Serialize};
use tools::cfgtool;

use super::{files, load};

/// The program's word for loading the former file again.
pub const COMMAND: &str = "__undo-network";
const STATE: &str = "/var/lib/sddc-pve/network-trial.json";
const UNDO: Deferred = Deferred {
    unit: "sddc-pve-undo-network",
    command: COMMAND,
    service_description: "Load the former network configuration again",
    timer_description: "End of the trial of a new network configuration",
    unit_lines: "After=networking.service\n",
    service_lines: "Type=oneshot\nRestartSec=15\n",
};
/// knet needs some seconds to trust a link again.
const LINKS: Duration = Duration::from_secs(20);
/// And some to notice that one is gone.
const STABLE: Duration = Duration::from_secs(6);

/// What is kept while the trial lasts, and after it has failed.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Trial {
    version: u32,
    /// Who asks again with the same word is not given a second try.
    attempt: String,
    /// SSH_CONNECTION of who made the change, once the node has loaded it.
    connection: Option<String>,
    former: String,
    /// The new file.
    tried: String,
    /// In what the kernel differed from the former file.
    faults: Vec<String>,
    /// corosync's links that were connected: number, and the other node's id.
    links: Vec<(u8, u32)>,
    /// Why it was undone.
    undone: Option<String>,
    /// Whether its attempt has heard that.
    is_reported: bool,
}

/// What an earlier change means for whoever asks now.
#[derive(Debug, PartialEq, Eq)]
pub enum Standing {
    /// Nothing.
    Clear,
    /// This connection is the one that made it, and proves nothing.
    OnTrial,
    /// This connection has made it last.
    Confirmed,
    /// Another attempt was undone, for this reason.
    Undone(String),
}

/// One change at a time, and no undoing in the middle of one.
pub fn lock(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock("/run/sddc-pve/network.lock", Deadline::after(node, Duration::from_secs(400)))
}

/// Whether an earlier change waits for its end.
pub fn is_open(node: &Node) -> anyhow::Result<bool> {
    Ok(Trial::read(node)?.is_some_and(|trial| trial.undone.is_none()))
}

/// Ends an earlier trial where that is possible. An error if it was this `attempt`, and failed.
pub fn settle(node: &Node, attempt: &str) -> anyhow::Result<Standing> {
    let Some(mut trial) = Trial::read(node)? else { return Ok(Standing::Clear) };
    if trial.undone.is_none() {
        match &trial.connection {
            None => trial.undo(node, "the change was interrupted")?,
            Some(then) if audit::ssh_connection(node).as_ref() == Some(then) => return Ok(Standing::OnTrial),
            Some(_) => return trial.confirm(node).map(|()| Standing::Confirmed),
        }
    }
    if trial.attempt == attempt {
        return Err(trial.report(node)?);
    }
    node.remove(STATE)?;
    Ok(trial.undone.filter(|_| !trial.is_reported).map_or(Standing::Clear, Standing::Undone))
}

/// Loads the former file; returns what there is to say.
pub fn undo_as_unit(node: &Node) -> anyhow::Result<String> {
    let _lock = lock(node)?;
    let Some(mut trial) = Trial::read(node)?.filter(|trial| trial.undone.is_none()) else {
        return UNDO.clear(node).map(|()| "no network is on trial".to_owned());
    };
    let why = match trial.connection {
        Some(_) => {
            "no new connection got in after the change: check VLANs, cables, the gateway and the switch"
        }
        None => "the change was interrupted",
    };
    trial.undo(node, why)?;
    Ok(trial.undone.unwrap_or_default())
}

impl Trial {
    /// Begins it, before anything is changed.
    pub(super) fn begin(
        node: &Node,
        attempt: &str,
        former: &str,
        tried: &str,
        seconds: u64,
    ) -> anyhow::Result<Self> {
        let faults = load::faults(node, &Interfaces::parse(former)?)?;
        let trial = Self {
            version: 1,
            attempt: attempt.to_owned(),
            former: former.to_owned(),
            tried: tried.to_owned(),
            faults: faults.into_iter().map(|fault| fault.text).collect(),
            links: connected(node)?,
            ..Self::default()
        };
        trial.save(node)?;
        UNDO.schedule(node, unix_seconds(node) + seconds, seconds)?;
        Ok(trial)
    }

    /// In what the kernel differed from the former file.
    pub(super) fn faults(&self) -> &[String] {
        &self.faults
    }

    /// The new file is loaded.
    pub(super) fn await_connection(&mut self, node: &Node) -> anyhow::Result<()> {
        self.connection = audit::ssh_connection(node);
        self.save(node)
    }

    /// Keeps the new network if corosync has all links that it had.
    pub(super) fn confirm(&mut self, node: &Node) -> anyhow::Result<()> {
        let mut since = node.monotonic();
        let wait =
            Deadline::after(node, LINKS).wait(node, "corosync's links", Duration::from_millis(250), || {
                let now = connected(node)?;
                if let Some((link, id)) = self.links.iter().find(|link| !now.contains(link)) {
                    since = node.monotonic();
                    return Ok(Progress::Pending(format!("link {link} to node {id} is down")));
                }
                let is_stable = self.links.is_empty() || node.monotonic() >= since + STABLE;
                Ok(if is_stable {
                    Progress::Done(())
                } else {
                    Progress::Pending("a link came back too late".to_owned())
                })
            });
        if let Err(error) = wait {
            return Err(self.fail(node, &error));
        }
        if let Err(error) = node.write_like(files::FORMER, self.former.as_bytes(), FILE) {
            return Err(self.fail(node, &error));
        }
        node.remove(STATE)?;
        UNDO.clear(node)
    }

    /// Undoes it now; returns the whole error.
    pub(super) fn fail(&mut self, node: &Node, error: &anyhow::Error) -> anyhow::Error {
        let why = format!("{error:#}");
        let reported = self.undo(node, &why).and_then(|()| self.report(node));
        reported.unwrap_or_else(|error| {
            anyhow!("{why}. Undoing failed too, and the node keeps trying: {error:#}")
        })
    }

    /// Why it was undone. The answer may get lost, so an attempt with a name hears it as often as it asks.
    fn report(&mut self, node: &Node) -> anyhow::Result<anyhow::Error> {
        self.is_reported = true;
        if self.attempt.is_empty() { node.remove(STATE).map(drop) } else { self.save(node) }?;
        Ok(anyhow!(self.undone.clone().unwrap_or_default()))
    }

    fn undo(&mut self, node: &Node, why: &str) -> anyhow::Result<()> {
        let left = load::former(node, &self.former, &self.tried, &self.faults)?;
        self.undone = Some(match left.is_empty() {
            true => format!("the previous network configuration was restored: {why}"),
            false => format!("{why}. The previous file is back, but {}: reboot the node", left.join("; ")),
        });
        self.save(node)?;
        UNDO.clear(node)
    }

    fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let Some(text) = node.read(STATE)? else { return Ok(None) };
        serde_json::from_str(&text).map(Some).with_context(|| format!("{STATE:?} can't be read: remove it"))
    }

    fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(STATE_DIR)?;
        node.write(STATE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}

fn connected(node: &Node) -> anyhow::Result<Vec<(u8, u32)>> {
    let links = cfgtool::query(node, LINKS)?.unwrap_or_default().links;
    let up = links.iter().flat_map(|link| {
        link.peers.iter().filter(|peer| peer.connected).map(|peer| (link.number, peer.nodeid))
    });
    Ok(up.collect())
}
