//! The commands that the binary provides through symlinks. Each parses its arguments, calls the API tree and prints
//! the same output as PVE.

mod cpgtool;
mod guests;
mod ha_manager;
mod options;
mod output;
mod prompt;
mod pveceph;
mod pveceph_install;
mod pvecm;
mod pvecm_add;
mod pvesh;
mod pvesm_status;
mod pveversion;
mod shorthand;

use std::process::ExitCode;

use crate::host::Host;
use crate::{api, auth, guests as model, ha, http, modelled, pmxcfs, relay};

/// A command's exit code. Any output has already been printed.
pub type Status = u8;

/// Daemons and helpers that are not meant to be run by users.
const INTERNAL_PROGRAMS: [&str; 8] = [
    "pmxcfs",
    "pveproxy",
    "pvedaemon",
    "task-worker",
    "assemble-ticket",
    "pve-ha-crm",
    "start-guests",
    "udp-relay",
];

/// Runs the program `name`.
pub fn run(name: &str, args: &[String]) -> ExitCode {
    let host = Host::real();
    if !INTERNAL_PROGRAMS.contains(&name) {
        if let Some(feature) = modelled::unmodelled_in_command(name, args) {
            return ExitCode::from(output::print_error(&modelled::not_modelled_error(&host, &feature), ""));
        }
        if let Some(status) = shorthand::run(&host, name, args) {
            return ExitCode::from(status);
        }
    }
    match name {
        "pmxcfs" => pmxcfs::run(host, args),
        "pveproxy" | "pvedaemon" => service(host, name, args),
        "task-worker" => api::run_worker(&host),
        "assemble-ticket" => assemble_ticket(&host, args),
        "corosync-cpgtool" => ExitCode::from(cpgtool::run(&host)),
        "pvecm" => ExitCode::from(pvecm::run(&host, args)),
        "pveceph" => ExitCode::from(pveceph::run(&host, args)),
        "pvesh" => ExitCode::from(pvesh::run(&host, args)),
        "pveversion" => ExitCode::from(pveversion::run(&host, args)),
        "pvesm" => ExitCode::from(pvesm_status::run(&host)),
        "qm" | "pct" => ExitCode::from(guests::run(&host, name, args)),
        "lxc-stop" => ExitCode::from(guests::lxc_stop(&host, args)),
        "ha-manager" => ExitCode::from(ha_manager::run(&host, args)),
        // systemd runs the next two: the first in place of both HA daemons, the second in place of pve-guests at boot.
        "pve-ha-crm" => ha::daemon::run(&host),
        "start-guests" => {
            model::boot(&host);
            ExitCode::SUCCESS
        }
        "udp-relay" => {
            eprintln!("udp-relay: {}", relay::run(args).err().unwrap_or_default());
            ExitCode::FAILURE
        }
        other => ExitCode::from(output::print_error(&modelled::not_modelled_error(&host, other), "")),
    }
}

/// Runs an API server with the arguments that systemd passes.
fn service(host: Host, name: &str, args: &[String]) -> ExitCode {
    match (name, args.first().map(String::as_str)) {
        ("pveproxy", Some("start")) => http::server::run_proxy(host),
        ("pvedaemon", Some("start")) => http::server::run_daemon(&host),
        (_, Some("restart")) => http::server::restart(&host, name),
        (_, other) => {
            let command = format!("{name} {}", other.unwrap_or_default());
            ExitCode::from(output::print_error(&modelled::not_modelled_error(&host, &command), ""))
        }
    }
}

/// Prints the output of `perl -MPVE::AccessControl -e 'print PVE::AccessControl::assemble_ticket("root\@pam")'`. The
/// lab's stand-in for that Perl module calls this.
fn assemble_ticket(host: &Host, args: &[String]) -> ExitCode {
    match auth::issue_ticket(host, args.first().map_or(api::ROOT_USER, String::as_str)) {
        Ok(ticket) => {
            print!("{ticket}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(255)
        }
    }
}

/// Checks that pmxcfs responds, as PVE's tools do first. Returns `None` if it does. Otherwise, prints PVE's error and
/// returns the exit code.
fn pmxcfs_failure(host: &Host) -> Option<Status> {
    let (reason, exit_code) = match host.read("/etc/pve/.version") {
        Ok(_) => return None,
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => ("Unknown error -1", 255),
        Err(_) => ("Connection refused", 111),
    };
    for attempt in 1..=3 {
        eprintln!("ipcc_send_rec[{attempt}] failed: {reason}");
    }
    eprintln!("Unable to load access control list: {reason}");
    Some(exit_code)
}
