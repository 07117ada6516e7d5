//! Automatic rollback of a network change. A new configuration is on trial until a new connection has reached the node
//! and the corosync links are connected again. If the timeout expires or the node reboots first, the node restores its
//! previous file.

use std::time::Duration;

use anyhow::{Context, anyhow};
use formats::interfaces::{FILE, Interfaces};
use host::paths::{RUNTIME_DIR, STATE_DIR};
use host::{Deadline, FileMode, Lock, Node, Progress};
use operation::journal::unix_seconds;
use operation::{Deferred, audit};
use serde::{Deserialize, Serialize};
use tools::cfgtool;

use super::{files, load, snat};

/// The `pve` subcommand that restores the previous file.
pub const COMMAND: &str = "__undo-network";
const STATE_FILE: &str = "/var/lib/sddc-pve/network-trial.json";
const ROLLBACK: Deferred = Deferred {
    unit: "sddc-pve-undo-network",
    command: COMMAND,
    service_description: "Load the former network configuration again",
    timer_description: "End of the trial of a new network configuration",
    // At boot the previous file is restored before the network starts, because the new one may make that service hang.
    unit_lines: "DefaultDependencies=no\nAfter=local-fs.target\nConflicts=shutdown.target\n\
                 Before=networking.service shutdown.target\n",
    service_lines: "Type=oneshot\nRestartSec=15\n",
};
/// How long to wait for the corosync links. knet takes several seconds to mark a link as up again.
const LINK_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the links must stay up. knet also takes several seconds to detect that a link is down.
const STABLE_PERIOD: Duration = Duration::from_secs(6);

/// The state that is stored during a trial and after a failed one.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Trial {
    version: u32,
    /// The ID of the attempt. A rolled-back change is not applied again for a caller that repeats the same ID.
    attempt: String,
    /// The `SSH_CONNECTION` value of the caller that made the change. Set once the node has loaded the new file.
    connection: Option<String>,
    #[serde(rename = "former")]
    previous_text: String,
    /// The content of the new file.
    #[serde(rename = "tried")]
    new_text: String,
    /// The mismatches between the kernel state and the previous file that existed before the change.
    #[serde(rename = "faults")]
    known_mismatches: Vec<String>,
    /// The corosync links that were connected before the change, as link number and peer node ID.
    links: Vec<(u8, u32)>,
    /// The SNAT rules of SDN before the change.
    snat: Vec<snat::Rule>,
    /// Why the change was rolled back.
    #[serde(rename = "undone")]
    rollback_reason: Option<String>,
    /// Whether the rollback has been reported to the attempt that made the change.
    is_reported: bool,
}

/// The status of an earlier change, as seen by the current caller.
#[derive(Debug, PartialEq, Eq)]
pub enum TrialStatus {
    /// There is no earlier change to report.
    Clear,
    /// The change is still on trial. It was made over this connection, which therefore cannot confirm it.
    OnTrial,
    /// This connection has just confirmed the change.
    Confirmed,
    /// A change made by another attempt was rolled back for the given reason.
    RolledBack(String),
}

/// Takes the lock that serialises network changes and prevents a rollback in the middle of one.
pub fn lock(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock("/run/sddc-pve/network.lock", Deadline::after(node, Duration::from_secs(400)))
}

/// Returns whether an earlier change is still on trial.
pub fn is_pending(node: &Node) -> anyhow::Result<bool> {
    Ok(Trial::read(node)?.is_some_and(|trial| trial.rollback_reason.is_none()))
}

/// Confirms or rolls back an earlier change if possible. Returns an error if the change was made by this `attempt` and
/// failed.
pub fn resolve_pending(node: &Node, attempt: &str) -> anyhow::Result<TrialStatus> {
    let Some(mut trial) = Trial::read(node)? else { return Ok(TrialStatus::Clear) };
    if trial.rollback_reason.is_none() {
        match &trial.connection {
            None => trial.roll_back(node, "the change was interrupted")?,
            Some(original) if audit::ssh_connection(node).as_ref() == Some(original) => {
                return Ok(TrialStatus::OnTrial);
            }
            Some(_) => return trial.confirm(node).map(|()| TrialStatus::Confirmed),
        }
    }
    if trial.attempt == attempt {
        return Err(trial.report(node)?);
    }
    node.remove(STATE_FILE)?;
    Ok(trial
        .rollback_reason
        .filter(|_| !trial.is_reported)
        .map_or(TrialStatus::Clear, TrialStatus::RolledBack))
}

/// The entry point of the rollback unit. Restores the previous file and returns a message for the log.
pub fn run_rollback_unit(node: &Node) -> anyhow::Result<String> {
    let _lock = lock(node)?;
    let Some(mut trial) = Trial::read(node)?.filter(|trial| trial.rollback_reason.is_none()) else {
        return ROLLBACK.clear(node).map(|()| "no network change is awaiting confirmation".to_owned());
    };
    let reason = match trial.connection {
        Some(_) => {
            "no new connection was made after the change. Check the VLANs, cables, gateway and switch. If a \
                    switch port takes long to come up, increase pve_network_undo_after"
        }
        None => "the change was interrupted",
    };
    trial.roll_back(node, reason)?;
    Ok(trial.rollback_reason.unwrap_or_default())
}

impl Trial {
    /// Starts a trial and schedules the rollback. Must be called before anything is changed.
    pub(super) fn begin(
        node: &Node,
        attempt: &str,
        previous_text: &str,
        new_text: &str,
        seconds: u64,
    ) -> anyhow::Result<Self> {
        let mismatches = load::mismatches(node, &Interfaces::parse(previous_text)?)?;
        let trial = Self {
            version: 1,
            attempt: attempt.to_owned(),
            previous_text: previous_text.to_owned(),
            new_text: new_text.to_owned(),
            known_mismatches: mismatches.into_iter().map(|mismatch| mismatch.text).collect(),
            links: connected_links(node)?,
            snat: snat::rules(node)?,
            ..Self::default()
        };
        trial.save(node)?;
        ROLLBACK.schedule(node, unix_seconds(node) + seconds, seconds)?;
        Ok(trial)
    }

    /// Returns the mismatches between the kernel state and the previous file that existed before the change.
    pub(super) fn known_mismatches(&self) -> &[String] {
        &self.known_mismatches
    }

    /// Returns the SNAT rules of SDN before the change.
    pub(super) fn snat_rules(&self) -> &[snat::Rule] {
        &self.snat
    }

    /// Records that the new file is loaded and that a new connection must confirm it within `seconds`. The time starts
    /// again, because a slow reload may have used it up.
    pub(super) fn await_connection(&mut self, node: &Node, seconds: u64) -> anyhow::Result<()> {
        self.connection = audit::ssh_connection(node);
        self.save(node)?;
        ROLLBACK.schedule(node, unix_seconds(node) + seconds, seconds)
    }

    /// Keeps the new configuration if all previously connected corosync links are up, and otherwise rolls it back.
    pub(super) fn confirm(&mut self, node: &Node) -> anyhow::Result<()> {
        let mut stable_since = node.monotonic();
        let wait_result = Deadline::after(node, LINK_TIMEOUT).wait(
            node,
            "the corosync links to reconnect",
            Duration::from_millis(250),
            || {
                let current = connected_links(node)?;
                if let Some((link, id)) = self.links.iter().find(|link| !current.contains(link)) {
                    stable_since = node.monotonic();
                    return Ok(Progress::Pending(format!("link {link} to node {id} is down")));
                }
                let is_stable = self.links.is_empty() || node.monotonic() >= stable_since + STABLE_PERIOD;
                Ok(if is_stable {
                    Progress::Done(())
                } else {
                    Progress::Pending("a link reconnected too recently to be considered stable".to_owned())
                })
            },
        );
        if let Err(error) = wait_result {
            return Err(self.fail(node, &error));
        }
        if let Err(error) = node.write_like(files::BACKUP, self.previous_text.as_bytes(), FILE) {
            return Err(self.fail(node, &error));
        }
        // If the file returned after a power failure, the node would roll the confirmed change back.
        node.remove_durably(STATE_FILE)?;
        ROLLBACK.clear(node)
    }

    /// Rolls the change back immediately and returns an error that describes both the cause and the rollback.
    pub(super) fn fail(&mut self, node: &Node, error: &anyhow::Error) -> anyhow::Error {
        let reason = format!("{error:#}");
        let reported = self.roll_back(node, &reason).and_then(|()| self.report(node));
        reported.unwrap_or_else(|error| {
            anyhow!("{reason}. The rollback also failed, and the node will keep retrying it: {error:#}")
        })
    }

    /// Returns the reason for the rollback as an error. The response may get lost, so an attempt that has an ID
    /// receives the error on every call.
    fn report(&mut self, node: &Node) -> anyhow::Result<anyhow::Error> {
        self.is_reported = true;
        if self.attempt.is_empty() { node.remove(STATE_FILE).map(drop) } else { self.save(node) }?;
        Ok(anyhow!(self.rollback_reason.clone().unwrap_or_default()))
    }

    fn roll_back(&mut self, node: &Node, reason: &str) -> anyhow::Result<()> {
        // Nothing must keep the node from getting its network back.
        let snat_result = snat::restore(node, &self.snat);
        let mut remaining = load::restore(node, &self.previous_text, &self.new_text, &self.known_mismatches)?;
        remaining
            .extend(snat_result.err().map(|error| format!("the SNAT rules of SDN were not ({error:#})")));
        self.rollback_reason = Some(if remaining.is_empty() {
            format!("the previous network configuration was restored: {reason}")
        } else {
            format!("{reason}. The previous file was restored, but {}: reboot the node", remaining.join("; "))
        });
        self.save(node)?;
        ROLLBACK.clear(node)
    }

    fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let Some(text) = node.read(STATE_FILE)? else { return Ok(None) };
        serde_json::from_str(&text)
            .map(Some)
            .with_context(|| format!("cannot parse {STATE_FILE:?}: remove the file"))
    }

    fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(STATE_DIR)?;
        node.write(STATE_FILE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}

fn connected_links(node: &Node) -> anyhow::Result<Vec<(u8, u32)>> {
    let links = cfgtool::query(node, LINK_TIMEOUT)?.unwrap_or_default().links;
    let connected = links.iter().flat_map(|link| {
        link.peers.iter().filter(|peer| peer.connected).map(|peer| (link.number, peer.nodeid))
    });
    Ok(connected.collect())
}
