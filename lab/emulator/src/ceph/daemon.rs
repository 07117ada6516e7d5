//! The parts that monitors, managers and metadata servers share: a directory, a systemd unit and a key. This module
//! also runs programs within a task, and logs their standard output and standard error in the order in which they were
//! written.

use std::fs;

use serde_json::{Value, json};

use super::rados::{self, Response};
use crate::api::ApiError;
use crate::host::Host;
use crate::tasks::Task;

/// A Ceph daemon on this node.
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

    /// Creates the daemon's key and stores it in the daemon's directory.
    pub fn create_key(self, host: &Host, task: &Task, capabilities: &[&str]) -> Result<(), ApiError> {
        let command = json!({"prefix": "auth get-or-create", "entity": self.name(), "caps": capabilities, "format": "plain"});
        let key = mon_command(host, task, &command)?.output;
        host.write(&format!("{}/keyring", self.directory()), key.as_bytes(), 0o600)?;
        Ok(())
    }

    pub fn create_directory(self, host: &Host) -> Result<(), ApiError> {
        Ok(fs::create_dir_all(host.path(&self.directory()))?)
    }

    /// Gives ownership of the directory to the user that the daemon runs as.
    pub fn set_owner(self, host: &Host, task: &Task) -> Result<(), ApiError> {
        run_logged(host, task, &["chown", "-R", "ceph:ceph", &self.directory()])
    }

    pub fn remove_directory(self, host: &Host) -> Result<(), ApiError> {
        Ok(fs::remove_dir_all(host.path(&self.directory()))?)
    }

    /// Enables and starts the unit, and logs both steps.
    pub fn enable_and_start(self, host: &Host, task: &Task) -> Result<(), ApiError> {
        task.line(&format!("enabling service '{}'", self.unit()));
        run_logged(host, task, &["systemctl", "enable", &self.unit()])?;
        task.line(&format!("starting service '{}'", self.unit()));
        run_logged(host, task, &["systemctl", "start", &self.unit()])
    }

    /// Disables and stops the unit, and logs both steps.
    pub fn disable_and_stop(self, host: &Host, task: &Task) -> Result<(), ApiError> {
        task.line(&format!("disabling service '{}'", self.unit()));
        run_logged(host, task, &["systemctl", "disable", &self.unit()])?;
        task.line(&format!("stopping service '{}'", self.unit()));
        run_logged(host, task, &["systemctl", "stop", &self.unit()])
    }
}

/// Runs a program and writes its output to the task log. If the program fails, so does the task.
pub fn run_logged(host: &Host, task: &Task, argv: &[&str]) -> Result<(), ApiError> {
    let wrapped_argv: Vec<&str> =
        ["sh", "-c", "exec \"$@\" 2>&1", "run"].into_iter().chain(argv.iter().copied()).collect();
    let output = host.run(&wrapped_argv);
    task.print(&output.stdout);
    if output.succeeded() {
        return Ok(());
    }
    Err(ApiError::die(format!("command '{}' failed: exit code {}\n", argv.join(" "), output.status)))
}

/// Like `run_logged`, but only logs a failure. Used for commands whose failure PVE treats as a warning.
pub fn run_or_warn(host: &Host, task: &Task, argv: &[&str]) {
    if let Err(error) = run_logged(host, task, argv) {
        task.print(&error.message);
    }
}

/// Sends a command to the monitors from within a task.
pub fn mon_command(host: &Host, task: &Task, command: &Value) -> Result<Response, ApiError> {
    let responses = rados::send_all(host, std::slice::from_ref(command)).map_err(|error| {
        task.print(&error.stderr);
        error.to_api_error()
    })?;
    let response =
        responses.into_iter().next().ok_or_else(|| ApiError::die("no response from the Ceph monitors\n"))?;
    rados::require_success(command, response)
}

/// Wipes a device's signatures and then its first 200 MiB. Like PVE, it leaves any other data in place.
pub fn wipe(host: &Host, task: &Task, device: &str) -> Result<(), ApiError> {
    task.line(&format!("wiping block device {device}"));
    run_logged(host, task, &["wipefs", "--all", device])?;
    let size = host.run(&["blockdev", "--getsize64", device]).stdout.trim().parse::<u64>().unwrap_or(0);
    let count = format!("count={}", (size >> 20).min(200));
    let target = format!("of={device}");
    run_logged(host, task, &["dd", "if=/dev/zero", &target, "bs=1M", "conv=fdatasync", &count])
}
