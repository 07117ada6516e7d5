//! Work that a node does by itself if whoever asked for it dies: a timer starts its unit when the time is up, and every boot does. The unit
//! runs this program with a word of its own until that succeeds. What the work is, its owner knows.

use std::time::Duration;

use host::{FileMode, Node};
use tools::services;

use super::audit::utc;

const DIR: &str = "/etc/systemd/system";
/// systemd reads all its units again, which takes a slow or busy node long.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The work, and what its units say.
pub struct Deferred {
    /// Name of the unit and of its timer.
    pub unit: &'static str,
    /// The program's word for the work.
    pub command: &'static str,
    /// What the unit does.
    pub does: &'static str,
    /// What the timer is the end of.
    pub ends: &'static str,
    /// Further lines of `[Unit]`.
    pub order: &'static str,
    /// Further lines of `[Service]`.
    pub service: &'static str,
}

impl Deferred {
    /// Where the unit (`service`) or its timer (`timer`) is.
    pub fn path(&self, kind: &str) -> String {
        format!("{DIR}/{}.{kind}", self.unit)
    }

    /// Whether it is still to be done.
    pub fn is_due(&self, node: &Node) -> bool {
        node.exists(&self.path("service")) || node.exists(&self.path("timer"))
    }

    /// Has it done in so many seconds, or at the next boot. What was set before is replaced.
    pub fn set(&self, node: &Node, expires: u64, seconds: u64) -> anyhow::Result<()> {
        self.write_service(node)?;
        let time = utc(expires).replace('T', " ").replace('Z', " UTC");
        // Whichever comes first: a clock that is set back does not make it last longer.
        let timer = format!(
            "[Unit]\nDescription={} (sddc.pve)\n\n[Timer]\nOnCalendar={time}\nOnActiveSec={seconds}\nPersistent=true\n\
             AccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n",
            self.ends
        );
        node.write(&self.path("timer"), timer.as_bytes(), FileMode::Public)?;
        let [service, timer] = self.names();
        // In one call: each makes systemd read all units again (systemctl(1)).
        services::systemctl(node, &["enable", &service, &timer], TIMEOUT)?;
        // One of before may be at its work, or about to try again.
        self.stop(node)?;
        services::systemctl(node, &["restart", &timer], TIMEOUT)
    }

    /// Has it done at the next boot, and not before.
    pub fn set_for_boot(&self, node: &Node) -> anyhow::Result<()> {
        self.write_service(node)?;
        services::systemctl(node, &["enable", &format!("{}.service", self.unit)], TIMEOUT)
    }

    fn write_service(&self, node: &Node) -> anyhow::Result<()> {
        let program = crate::install(node)?;
        let service = format!(
            "[Unit]\nDescription={} (sddc.pve)\n{}StartLimitIntervalSec=0\n\n[Service]\n{}ExecStart={program} {}\n\
             Restart=on-failure\n\n[Install]\nWantedBy=multi-user.target\n",
            self.does, self.order, self.service, self.command
        );
        node.create_public_dir(DIR)?;
        node.write(&self.path("service"), service.as_bytes(), FileMode::Public).map(drop)
    }

    fn names(&self) -> [String; 2] {
        ["service", "timer"].map(|kind| format!("{}.{kind}", self.unit))
    }

    /// Ends the unit, if it is at work.
    pub fn stop(&self, node: &Node) -> anyhow::Result<()> {
        match services::query(node, &[self.unit], TIMEOUT)?[self.unit].active.as_str() {
            "inactive" => Ok(()),
            _ => services::systemctl(node, &["stop", &format!("{}.service", self.unit)], TIMEOUT),
        }
    }

    /// Has it done now, and again until it succeeds.
    pub fn start(&self, node: &Node) -> anyhow::Result<()> {
        services::systemctl(node, &["start", "--no-block", &format!("{}.service", self.unit)], TIMEOUT)
    }

    /// Removes unit and timer: it is done.
    pub fn clear(&self, node: &Node) -> anyhow::Result<()> {
        if !self.is_due(node) {
            return Ok(());
        }
        let [service, timer] = self.names();
        // Where the timer runs this, it is only told not to come again; the service is this very process.
        let _ = services::systemctl(node, &["disable", "--no-reload", "--now", &timer], TIMEOUT);
        let _ = services::systemctl(node, &["disable", "--no-reload", &service], TIMEOUT);
        node.remove(&self.path("timer"))?;
        // What systemd notes of a persistent timer.
        node.remove(&format!("/var/lib/systemd/timers/stamp-{}.timer", self.unit))?;
        // Last, since this is what shows that something is left.
        node.remove(&self.path("service"))?;
        services::systemctl(node, &["daemon-reload"], TIMEOUT)
    }
}
