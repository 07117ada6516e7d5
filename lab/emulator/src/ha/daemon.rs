//! Runs a node's `pve-ha-crm`, `pve-ha-lrm` and watchdog in one process. Without quorum the watchdog is not fed, and
//! the node resets itself. The daemon writes nothing if HA is not in use.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use signal_hook::consts::SIGTERM;

use super::crm::Crm;
use super::lrm::Lrm;
use super::{COMMANDS, MANAGER, ManagerStatus, config, manager_status, write};
use crate::api::with_cluster_lock;
use crate::corosync;
use crate::delays::Step;
use crate::host::Host;
use crate::tasks::epoch;

/// The file that records a timestamp whenever the node resets itself.
const RESETS_FILE: &str = "/var/lib/pve-lab/resets";
/// Control file for single-stepping. While the file exists, the daemon starts a round only when the file is not empty,
/// and empties the file after the round. This lets even a slow test observe every state.
const STEP_CONTROL_FILE: &str = "/var/lib/pve-lab/ha-steps";

/// Runs the daemon until it receives SIGTERM.
pub fn run(host: &Host) -> ExitCode {
    let is_terminated = Arc::new(AtomicBool::new(false));
    if let Err(error) = signal_hook::flag::register(SIGTERM, is_terminated.clone()) {
        eprintln!("pve-ha-crm: {error}");
        return ExitCode::FAILURE;
    }
    let (mut crm, mut lrm) = (Crm::default(), Lrm::default());
    let mut last_fed: Option<Instant> = None;
    loop {
        let round_start = Instant::now();
        let is_paused = || {
            host.exists(STEP_CONTROL_FILE) && host.read_text(STEP_CONTROL_FILE).unwrap_or_default().is_empty()
        };
        while round_start.elapsed() < host.delays.duration(Step::HaRound) || is_paused() {
            if is_terminated.load(Ordering::Relaxed) {
                resign(host);
                return ExitCode::SUCCESS;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        let is_single_stepping = host.exists(STEP_CONTROL_FILE);
        match round(host, &mut crm, &mut lrm) {
            Some(is_armed) => last_fed = is_armed.then(Instant::now),
            None if last_fed
                .is_some_and(|last_fed| last_fed.elapsed() >= host.delays.duration(Step::HaFenceDelay)) =>
            {
                let earlier_resets = host.read_text(RESETS_FILE).unwrap_or_default();
                let _ = host.write(RESETS_FILE, format!("{earlier_resets}{}\n", epoch()).as_bytes(), 0o644);
                host.run(&["systemctl", "reboot"]);
                last_fed = None;
            }
            None => {}
        }
        if is_single_stepping {
            let _ = host.write(STEP_CONTROL_FILE, b"", 0o644);
        }
    }
}

/// Runs one round of the LRM and the CRM. Returns whether the node's watchdog is armed, or `None` without quorum.
fn round(host: &Host, crm: &mut Crm, lrm: &mut Lrm) -> Option<bool> {
    let cluster = corosync::cluster_state(host).filter(|cluster| cluster.is_quorate)?;
    if crate::api::zfs::remove_marked_jobs(host).is_err() {
        eprintln!("pvescheduler: could not remove a replication job in this round");
    }
    let is_ha_in_use = !config::resources(host).is_empty() || host.exists(COMMANDS) || host.exists(MANAGER);
    if !is_ha_in_use {
        return Some(false);
    }
    let is_armed = lrm.round(host);
    let is_online = |name: &str| cluster.members.iter().any(|member| member.name == name && member.is_online);
    let is_lock_free = |status: &ManagerStatus| {
        let age = epoch().saturating_sub(status.timestamp.unwrap_or(0));
        // The lock of an offline master must expire first.
        status
            .master_node
            .as_deref()
            .is_none_or(|master| !is_online(master) && age >= host.delays.duration(Step::HaLock).as_secs())
    };
    let status = manager_status(host);
    if status.master_node.as_deref() == Some(&host.nodename()) {
        crm.round(host, &cluster.members, status);
    } else if is_lock_free(&status) {
        // Only one node may take over. A second one would overwrite the first one's status, and with it the effect of
        // the commands already processed.
        let lock_result = with_cluster_lock(host, "ha_manager_lock", || {
            let status = manager_status(host);
            if is_lock_free(&status) {
                crm.round(host, &cluster.members, status);
            }
            Ok(())
        });
        if lock_result.is_err() {
            eprintln!("pve-ha-crm: could not acquire the manager lock in this round");
        }
    }
    Some(is_armed)
}

/// Releases the manager lock if this node is the master. Called when the daemon exits.
fn resign(host: &Host) {
    let mut status = manager_status(host);
    if status.master_node.as_deref() == Some(&host.nodename()) {
        status.master_node = None;
        let _ = write(host, MANAGER, &serde_json::to_string(&status).unwrap_or_default());
    }
}
