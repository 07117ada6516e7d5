//! Emulator of the Proxmox VE layer for the lab containers. It reproduces the responses, errors, delays and failures
//! that were measured on PVE 9.1. The emulator and the product under test are independent of each other.
mod api;
mod auth;
mod ceph;
mod certificates;
mod cli;
mod corosync;
pub mod corosync_conf;
mod delays;
mod faults;
mod guests;
mod ha;
mod host;
mod http;
mod migration;
mod modelled;
mod pmxcfs;
mod relay;
mod ssh_keys;
mod system;
mod tasks;

use std::process::ExitCode;

pub use pmxcfs::listings;

/// Runs the program selected by the name under which the binary was invoked.
pub fn main() -> ExitCode {
    let mut args: Vec<String> = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let called_as = args.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default().to_owned();
    args.remove(0);
    // `pve-lab <name> …` is equivalent to the symlink `<name> …`, which is convenient in a build tree.
    let name = if called_as == "pve-lab" && !args.is_empty() { args.remove(0) } else { called_as };
    cli::run(&name, &args)
}
