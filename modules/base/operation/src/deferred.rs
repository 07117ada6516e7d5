//! Tasks that a node performs automatically if the process that scheduled them dies. Each is a systemd service that is
//! started by a timer and at every boot. The service runs the `pve` binary with a dedicated subcommand, and retries
//! until it succeeds. The task itself is defined by the code that schedules it.

use std::time::Duration;

use host::{FileMode, Node};
use tools::services;

use super::audit::format_utc;

const DIR: &str = "/etc/systemd/system";
/// Timeout for systemctl. systemd reloads all units, which takes a long time on a slow or busy node.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The definition of a deferred task and its systemd units.
pub struct Deferred {
    /// The name of the service and its timer, without a suffix.
    pub unit: &'static str,
    /// The subcommand of the `pve` binary that performs the work.
    pub command: &'static str,
    /// The description of the service: what it does.
    pub service_description: &'static str,
    /// The description of the timer: what expires when it fires.
    pub timer_description: &'static str,
    /// Additional lines for the `[Unit]` section. With `DefaultDependencies=no`, they apply to the timer too.
    pub unit_lines: &'static str,
    /// Additional lines for the `[Service]` section.
    pub service_lines: &'static str,
}

impl Deferred {
    /// Returns the path of the unit file. `suffix` is `service` or `timer`.
    pub fn path(&self, suffix: &str) -> String {
        format!("{DIR}/{}.{suffix}", self.unit)
    }

    /// Whether the task is still scheduled.
    pub fn is_scheduled(&self, node: &Node) -> bool {
        node.exists(&self.path("service")) || node.exists(&self.path("timer"))
    }

    /// Schedules the task for the Unix time `expires`, which is `seconds` from now, and for the next boot. Replaces any
    /// earlier schedule.
    pub fn schedule(&self, node: &Node, expires: u64, seconds: u64) -> anyhow::Result<()> {
        self.write_service(node)?;
        let time = format_utc(expires).replace('T', " ").replace('Z', " UTC");
        // A service is ordered after its timer, and a calendar timer after time-sync.target (systemd.timer(5)),
        // which may wait for the network. For an early service, that would be a delay or an ordering cycle.
        let dependencies =
            if self.unit_lines.contains("DefaultDependencies=no") { self.unit_lines } else { "" };
        // The timer fires at whichever time comes first, so setting the clock back does not delay it.
        let timer = format!(
            "[Unit]\nDescription={} (sddc.pve)\n{dependencies}\n[Timer]\nOnCalendar={time}\nOnActiveSec={seconds}\n\
             Persistent=true\nAccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n",
            self.timer_description
        );
        node.write(&self.path("timer"), timer.as_bytes(), FileMode::Public)?;
        let [service, timer] = self.unit_names();
        // Enable both in one call, because each call makes systemd reload all units (systemctl(1)).
        services::systemctl(node, &["enable", &service, &timer], TIMEOUT)?;
        // A previously scheduled instance may be running or about to retry.
        self.stop(node)?;
        services::systemctl(node, &["restart", &timer], TIMEOUT)
    }

    /// Schedules the task for the next boot only.
    pub fn schedule_at_boot(&self, node: &Node) -> anyhow::Result<()> {
        self.write_service(node)?;
        services::systemctl(node, &["enable", &format!("{}.service", self.unit)], TIMEOUT)
    }

    fn write_service(&self, node: &Node) -> anyhow::Result<()> {
        let program = crate::install(node)?;
        let service = format!(
            "[Unit]\nDescription={} (sddc.pve)\n{}StartLimitIntervalSec=0\n\n[Service]\n{}ExecStart={program} {}\n\
             Restart=on-failure\n\n[Install]\nWantedBy=multi-user.target\n",
            self.service_description, self.unit_lines, self.service_lines, self.command
        );
        node.create_public_dir(DIR)?;
        node.write(&self.path("service"), service.as_bytes(), FileMode::Public).map(drop)
    }

    fn unit_names(&self) -> [String; 2] {
        ["service", "timer"].map(|suffix| format!("{}.{suffix}", self.unit))
    }

    /// Stops the service if it is running.
    pub fn stop(&self, node: &Node) -> anyhow::Result<()> {
        match services::query(node, &[self.unit], TIMEOUT)?[self.unit].active.as_str() {
            "inactive" => Ok(()),
            _ => services::systemctl(node, &["stop", &format!("{}.service", self.unit)], TIMEOUT),
        }
    }

    /// Starts the task now. It is retried until it succeeds.
    pub fn start(&self, node: &Node) -> anyhow::Result<()> {
        services::systemctl(node, &["start", "--no-block", &format!("{}.service", self.unit)], TIMEOUT)
    }

    /// Removes the service and the timer, once the task is no longer needed.
    pub fn clear(&self, node: &Node) -> anyhow::Result<()> {
        if !self.is_scheduled(node) {
            return Ok(());
        }
        let [service, timer] = self.unit_names();
        // Stop the timer, but only disable the service. If the timer triggered this call, the service is this very
        // process.
        let _ = services::systemctl(node, &["disable", "--no-reload", "--now", &timer], TIMEOUT);
        let _ = services::systemctl(node, &["disable", "--no-reload", &service], TIMEOUT);
        node.remove(&self.path("timer"))?;
        // Remove the timestamp file that systemd keeps for a persistent timer.
        node.remove(&format!("/var/lib/systemd/timers/stamp-{}.timer", self.unit))?;
        // Remove the service file last, because its presence shows that the cleanup is incomplete.
        node.remove(&self.path("service"))?;
        services::systemctl(node, &["daemon-reload"], TIMEOUT)
    }
}
