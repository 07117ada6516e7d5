//! What monitors, managers and metadata servers have in common: a directory, a unit, a key; and programs run in a task,
//! whose output goes to its log, both streams in the order in which they wrote.

use std::fs;

use serde_json::{Value, json};

use super::monitors::{self, Answer};
use crate::api::ApiError;
use crate::host::Host;
use crate::tasks::Task;

/// One daemon of this node.
#[derive(Clone, Copy, Debug)]
pub struct Daemon<'a> {
    /// `mon`, `mgr`, `mds` or `osd`.
    pub kind: &'static str,
    pub id: &'a str,
}

impl Daemon<'_> {
    pub fn directory(self) -> String {
        format!("/var/lib/ceph/{}/ceph-{}", self.kind, self.id)
    }

    pub fn unit(self) -> String {
        format!("ceph-{}@{}.service", self.kind, self.id)
    }

    pub fn name(self) -> String {
        format!("{}.{}", self.kind, self.id)
    }

    /// Makes the directory with the daemon's key in it.
    pub fn make_key(self, host: &Host, task: &Task, capabilities: &[&str]) -> Result<(), ApiError> {
        let command = json!({"prefix": "auth get-or-create", "entity": self.name(), "caps": capabilities, "format": "plain"});
        let key = command_monitors(host, task, &command)?.output;
        host.write(&format!("{}/keyring", self.directory()), key.as_bytes(), 0o600)?;
        Ok(())
    }

    pub fn make_directory(self, host: &Host) -> Result<(), ApiError> {
        Ok(fs::create_dir_all(host.path(&self.directory()))?)
    }

    /// Hands the directory to the user that the daemon runs as.
    pub fn hand_over(self, host: &Host, task: &Task) -> Result<(), ApiError> {
        show(host, task, &["chown", "-R", "ceph:ceph", &self.directory()])
    }

    pub fn remove_directory(self, host: &Host) -> Result<(), ApiError> {
        Ok(fs::remove_dir_all(host.path(&self.directory()))?)
    }

    /// Enables and starts the unit, saying so.
    pub fn enable_and_start(self, host: &Host, task: &Task) -> Result<(), ApiError> {
        task.line(&format!("enabling service '{}'", self.unit()));
        show(host, task, &["systemctl", "enable", &self.unit()])?;
        task.line(&format!("starting service '{}'", self.unit()));
        show(host, task, &["systemctl", "start", &self.unit()])
    }

    /// Disables and stops the unit, saying so.
    pub fn disable_and_stop(self, host: &Host, task: &Task) -> Result<(), ApiError> {
        task.line(&format!("disabling service '{}'", self.unit()));
        show(host, task, &["systemctl", "disable", &self.unit()])?;
        task.line(&format!("stopping service '{}'", self.unit()));
        show(host, task, &["systemctl", "stop", &self.unit()])
    }
}

/// Runs a program in a task; its failure ends the task.
pub fn show(host: &Host, task: &Task, argv: &[&str]) -> Result<(), ApiError> {
    let merged: Vec<&str> =
        ["sh", "-c", "exec \"$@\" 2>&1", "run"].into_iter().chain(argv.iter().copied()).collect();
    let ended = host.run(&merged);
    task.print(&ended.stdout);
    if ended.succeeded() {
        return Ok(());
    }
    Err(ApiError::die(format!("command '{}' failed: exit code {}\n", argv.join(" "), ended.status)))
}

/// The same, where PVE only warns.
pub fn try_to_show(host: &Host, task: &Task, argv: &[&str]) {
    if let Err(error) = show(host, task, argv) {
        task.print(&error.message);
    }
}

/// Sends the monitors a command, in a task.
pub fn command_monitors(host: &Host, task: &Task, command: &Value) -> Result<Answer, ApiError> {
    let answers = monitors::send_all(host, std::slice::from_ref(command)).map_err(|silence| {
        task.print(&silence.noise);
        silence.error()
    })?;
    let answer = answers.into_iter().next().ok_or_else(|| ApiError::die("got no answer\n"))?;
    monitors::succeeded(command, answer)
}

/// Signatures, then the first 200 MiB: whatever else is there, PVE has not seen it.
pub fn wipe(host: &Host, task: &Task, device: &str) -> Result<(), ApiError> {
    task.line(&format!("wiping block device {device}"));
    show(host, task, &["wipefs", "--all", device])?;
    let size = host.run(&["blockdev", "--getsize64", device]).stdout.trim().parse::<u64>().unwrap_or(0);
    let count = format!("count={}", (size >> 20).min(200));
    let output = format!("of={device}");
    show(host, task, &["dd", "if=/dev/zero", &output, "bs=1M", "conv=fdatasync", &count])
}
