//! The installation job of a node: how its machine is identified, the answer file that it receives, and its progress.
//! Each job is stored in a file. The service and the module that arms nodes modify these files under a common lock.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use formats::dates::format_utc;
use host::{Deadline, FileMode, Lock, Node};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};

use super::machine;

/// State directory of the provisioning service.
pub const DIR: &str = "/var/lib/sddc-pve/provision";
const JOBS_DIR: &str = "/var/lib/sddc-pve/provision/nodes";
const LOCK: &str = "/var/lib/sddc-pve/provision/lock";

/// Progress of a node, as reported by `/api/status`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The node is armed: its machine receives the answer file as soon as it requests it.
    Waiting,
    /// The machine has fetched the answer file, but the node's API does not respond yet.
    Installing,
    /// The node is installed and running.
    Ready,
    /// A deadline has passed. The machine receives no answer file until the node is armed again.
    Failed,
}

/// Timeouts for the stages of an installation, in seconds.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Timeouts {
    /// Time for the machine to request its answer file.
    pub start: u64,
    /// Time for the machine to report that the installation has finished.
    pub install: u64,
    /// Time for the node's API to respond.
    pub boot: u64,
}

/// The installation job of one node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct InstallJob {
    /// Version of the file format.
    pub version: u32,
    /// Name of the node.
    pub name: String,
    /// IP address that the node receives.
    pub address: String,
    /// MAC address of the machine.
    pub mac: Option<String>,
    /// Serial number or UUID of the machine.
    pub serial: Option<String>,
    /// MAC addresses of the other nodes. A machine with one of them never matches this job, whatever serial number it
    /// reports.
    #[serde(rename = "others")]
    pub other_macs: Vec<String>,
    /// Whether the machine keeps the address that it gets from DHCP, which must then equal `address`.
    #[serde(rename = "is_by_dhcp")]
    pub uses_dhcp: bool,
    /// The answer file. It is removed once the machine has fetched it.
    #[serde(serialize_with = "expose")]
    pub answer: Option<SecretString>,
    /// Token that the installation report must contain.
    #[serde(serialize_with = "expose")]
    pub token: Option<SecretString>,
    /// Whether the installation medium is readable by others, in which case its token does not authenticate the
    /// machine.
    #[serde(rename = "is_open")]
    pub is_medium_public: bool,
    /// Number of requests with the right MAC address but a wrong serial number.
    #[serde(rename = "misses")]
    pub wrong_serial_count: u32,
    /// Timeouts for the stages of the installation.
    #[serde(rename = "limits")]
    pub timeouts: Timeouts,
    /// Time at which the node was armed. All times in this struct are Unix timestamps.
    #[serde(rename = "armed")]
    pub armed_at: u64,
    /// Time at which the machine fetched the answer file.
    #[serde(rename = "taken")]
    pub fetched_at: Option<u64>,
    /// Time at which the machine reported that the installation had finished.
    #[serde(rename = "reported")]
    pub reported_at: Option<u64>,
    /// SSH host keys that the machine reported, each as type and key.
    pub host_keys: Vec<String>,
    /// Time at which a later run restarted the wait for the node's API.
    #[serde(rename = "awaited")]
    pub boot_wait_restarted_at: Option<u64>,
    /// The problem that prevents the node from coming up, with a remedy.
    pub obstacle: Option<String>,
    /// Time at which the node's API first responded.
    #[serde(rename = "up")]
    pub ready_at: Option<u64>,
    /// Description of the most recent event.
    #[serde(rename = "seen")]
    pub last_event: String,
    /// The most recent refusal of a request for the answer file, with a remedy.
    #[serde(rename = "refused")]
    pub last_refusal: Option<String>,
}

fn expose<S: serde::Serializer>(secret: &Option<SecretString>, serializer: S) -> Result<S::Ok, S::Error> {
    secret.as_ref().map(|secret| secret.expose_secret()).serialize(serializer)
}

impl InstallJob {
    /// Returns the phase of the job at time `now`.
    pub fn phase(&self, now: u64) -> Phase {
        let (started_at, timeout) = self.current_stage();
        match (self.ready_at, self.fetched_at) {
            (Some(_), _) => Phase::Ready,
            _ if now > started_at.saturating_add(timeout) => Phase::Failed,
            (None, None) => Phase::Waiting,
            (None, Some(_)) => Phase::Installing,
        }
    }

    /// Returns the seconds that remain for the current stage.
    pub fn remaining_seconds(&self, now: u64) -> u64 {
        let (started_at, timeout) = self.current_stage();
        started_at.saturating_add(timeout).saturating_sub(now)
    }

    /// Returns the start time and the timeout of the current stage.
    fn current_stage(&self) -> (u64, u64) {
        match (self.fetched_at, self.reported_at) {
            (None, _) => (self.armed_at, self.timeouts.start),
            (Some(fetched_at), None) => (fetched_at, self.timeouts.install),
            (_, Some(reported_at)) => {
                (self.boot_wait_restarted_at.unwrap_or(reported_at), self.timeouts.boot)
            }
        }
    }

    /// Describes what the job is waiting for or what has failed, followed by the most recent event.
    pub fn detail(&self, now: u64) -> String {
        let (pending, timeout) = match (self.fetched_at, self.reported_at) {
            _ if self.ready_at.is_some() => return self.last_event.clone(),
            (None, _) if self.last_refusal.is_some() => {
                ("the answer file has not been served to any machine", self.timeouts.start)
            }
            (None, _) => ("the machine has not requested its answer file", self.timeouts.start),
            (Some(_), None) => {
                ("the machine has not reported a finished installation", self.timeouts.install)
            }
            (_, Some(_)) => ("the node is installed, but its API has not responded", self.timeouts.boot),
        };
        let time_note = match self.phase(now) {
            // The job was aborted before its deadline.
            Phase::Failed if timeout == 0 => String::new(),
            Phase::Failed => format!(" within {} min", timeout.div_ceil(60)),
            _ => " yet".to_owned(),
        };
        let message = if self.fetched_at.is_none() { &self.last_refusal } else { &self.obstacle };
        let message = message.as_ref().map_or_else(String::new, |message| format!("; {message}"));
        format!("{pending}{time_note}{message}; last event: {}", self.last_event)
    }

    /// Returns whether a machine with these MAC addresses and serial numbers matches the job. If the job has both
    /// identifiers, both must match.
    pub fn matches_machine(&self, macs: &[String], serials: &[String]) -> bool {
        let matches_any = |expected: &Option<String>, reported: &[String]| {
            expected.as_ref().is_none_or(|expected| reported.contains(expected))
        };
        let has_identifier = self.mac.is_some() || self.serial.is_some();
        let is_other_node = macs.iter().any(|mac| self.other_macs.contains(mac));
        has_identifier && !is_other_node && matches_any(&self.mac, macs) && matches_any(&self.serial, serials)
    }

    /// Records the most recent event.
    pub fn record_event(&mut self, now: u64, event: &str) {
        self.last_event = format!("{event} ({})", format_utc(now));
    }

    /// Records a refused request. The refusal remains visible until the machine fetches its answer file, even after
    /// later events.
    pub fn record_refusal(&mut self, now: u64, reason: String) {
        self.record_event(now, "a request was refused");
        self.last_refusal = Some(reason);
    }

    /// Writes the job to its file.
    pub fn save(&self, node: &Node) -> anyhow::Result<()> {
        let text = zeroize::Zeroizing::new(
            serde_json::to_vec(self).context("cannot serialise the installation job")?,
        );
        node.create_private_dir(JOBS_DIR)?;
        node.write(&format!("{JOBS_DIR}/{}.json", self.name), &text, FileMode::Private).map(drop)
    }
}

/// Returns the current time as a Unix timestamp.
pub fn now(node: &Node) -> u64 {
    node.now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs())
}

/// Takes the lock that serialises changes to jobs.
pub fn lock(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(DIR)?;
    node.lock(LOCK, Deadline::after(node, Duration::from_secs(10)))
}

/// Loads all jobs, sorted by node name.
pub fn load_all(node: &Node) -> anyhow::Result<Vec<InstallJob>> {
    let mut jobs = Vec::new();
    for name in node.list(JOBS_DIR)?.iter().filter(|name| name.ends_with(".json") && !name.starts_with('.')) {
        let path = format!("{JOBS_DIR}/{name}");
        let Some(text) = node.read(&path)?.map(zeroize::Zeroizing::new) else { continue };
        // The parser's error is discarded, because it may quote secrets from the file.
        let job = serde_json::from_str::<InstallJob>(&text).ok();
        jobs.push(job.with_context(|| format!("{path:?} is corrupt: remove it and arm the node again"))?);
    }
    Ok(jobs)
}

/// Deletes the answer files that were not fetched in time, because they will never be served.
pub fn drop_expired(node: &Node) -> anyhow::Result<()> {
    let now = now(node);
    let is_expired = |job: &InstallJob| job.answer.is_some() && job.phase(now) == Phase::Failed;
    if !load_all(node)?.iter().any(is_expired) {
        return Ok(());
    }
    let _lock = lock(node)?;
    for mut job in load_all(node)?.into_iter().filter(is_expired) {
        (job.answer, job.token) = (None, None);
        job.save(node)?;
    }
    Ok(())
}

/// Restarts the boot timeout of a node that is installed but has not come up.
pub fn restart_boot_timeout(node: &Node, name: &str) -> anyhow::Result<()> {
    let Some(mut job) = load_all(node)?.into_iter().find(|job| job.name == name) else { return Ok(()) };
    if job.reported_at.is_some() && job.phase(now(node)) == Phase::Failed {
        job.boot_wait_restarted_at = Some(now(node));
        job.save(node)?;
    }
    Ok(())
}

/// Cancels the installation of a node. The job is kept, so that a caller that is waiting for it sees the outcome.
pub fn disarm(node: &Node, name: &str) -> anyhow::Result<()> {
    let Some(mut job) = load_all(node)?.into_iter().find(|job| job.name == name) else { return Ok(()) };
    (job.answer, job.token, job.armed_at, job.timeouts.start) = (None, None, 0, 0);
    job.record_event(now(node), "a later run no longer listed the node for installation");
    job.save(node)
}

/// Normalises a MAC address and a serial number to the form in which they are stored and compared.
pub fn normalise_identifiers(mac: Option<&str>, serial: Option<&str>) -> (Option<String>, Option<String>) {
    (mac.and_then(machine::normalise_mac), serial.and_then(machine::normalise_serial))
}
