//! Kills a playbook run, as if its controller had died.

use std::fs;

use anyhow::Result;
use nix::errno::Errno;
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use crate::acceptance::context::ScenarioContext;
use crate::lab::Lab;

/// Returns the extra variable that distinguishes a run's processes from everything else on this host. Pass it with `-e`.
pub fn marker(ctx: &ScenarioContext<'_>) -> String {
    format!("controller={}", ctx.dir().display())
}

/// Kills the processes of the run that has the marker, and closes its SSH connections.
pub fn kill(ctx: &ScenarioContext<'_>) -> Result<()> {
    let marker = marker(ctx);
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        // A process that has exited in the meantime has no command line.
        let cmdline = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if cmdline.split(|byte| *byte == 0).any(|arg| arg == marker.as_bytes()) {
            match signal::kill(Pid::from_raw(pid), Signal::SIGKILL) {
                Ok(()) | Err(Errno::ESRCH) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Lab::nodes()?.into_iter().try_for_each(|node| ctx.lab.close_connections(node))
}
