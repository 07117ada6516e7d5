//! `pve-ha-crm` and `pve-ha-lrm` of a node in one process, and its watchdog: without quorum nobody feeds that, and the node resets itself.
//! Where high availability is not used it writes nothing.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use signal_hook::consts::SIGTERM;

use super::crm::Crm;
use super::lrm::Lrm;
use super::{COMMANDS, MANAGER, ManagerStatus, config, manager, write};
use crate::api::with_cluster_lock;
use crate::corosync;
use crate::delays::Step;
use crate::host::Host;
use crate::tasks::epoch;

/// Where it is written down that the node reset itself, and when.
const RESETS: &str = "/var/lib/pve-lab/resets";
/// While it is there, a round begins only when it has a word, and empties it: so a test sees every state, however slow it is.
const STEPS: &str = "/var/lib/pve-lab/ha-steps";

/// Until it is asked to end.
pub fn run(host: &Host) -> ExitCode {
    let is_terminated = Arc::new(AtomicBool::new(false));
    if let Err(error) = signal_hook::flag::register(SIGTERM, is_terminated.clone()) {
        eprintln!("pve-ha-crm: {error}");
        return ExitCode::FAILURE;
    }
    let (mut crm, mut lrm) = (Crm::default(), Lrm::default());
    let mut fed: Option<Instant> = None;
    loop {
        let begin = Instant::now();
        let is_held = || host.exists(STEPS) && host.read_text(STEPS).unwrap_or_default().is_empty();
        while begin.elapsed() < host.delays.length(Step::HaRound) || is_held() {
            if is_terminated.load(Ordering::Relaxed) {
                resign(host);
                return ExitCode::SUCCESS;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        let is_step = host.exists(STEPS);
        match round(host, &mut crm, &mut lrm) {
            Some(is_holding) => fed = is_holding.then(Instant::now),
            None if fed.is_some_and(|fed| fed.elapsed() >= host.delays.length(Step::HaSilence)) => {
                let before = host.read_text(RESETS).unwrap_or_default();
                let _ = host.write(RESETS, format!("{before}{}\n", epoch()).as_bytes(), 0o644);
                host.run(&["systemctl", "reboot"]);
                fed = None;
            }
            None => {}
        }
        if is_step {
            let _ = host.write(STEPS, b"", 0o644);
        }
    }
}

/// Whether the node holds its watchdog; `None` without quorum.
fn round(host: &Host, crm: &mut Crm, lrm: &mut Lrm) -> Option<bool> {
    let cluster = corosync::cluster_state(host).filter(|cluster| cluster.is_quorate)?;
    let is_used = !config::resources(host).is_empty() || host.exists(COMMANDS) || host.exists(MANAGER);
    if !is_used {
        return Some(false);
    }
    let is_holding = lrm.round(host);
    let is_online = |name: &str| cluster.members.iter().any(|member| member.name == name && member.is_online);
    let is_free = |status: &ManagerStatus| {
        let silence = epoch().saturating_sub(status.timestamp.unwrap_or(0));
        // The lock of a master lasts for so long.
        status
            .master_node
            .as_deref()
            .is_none_or(|master| !is_online(master) && silence >= host.delays.length(Step::HaLock).as_secs())
    };
    let status = manager(host);
    if status.master_node.as_deref() == Some(&host.nodename()) {
        crm.round(host, &cluster.members, status);
    } else if is_free(&status) {
        // Only one node takes over: a second one would overwrite its status, and with that the commands that it has run.
        let taken = with_cluster_lock(host, "ha_manager_lock", || {
            let status = manager(host);
            if is_free(&status) {
                crm.round(host, &cluster.members, status);
            }
            Ok(())
        });
        if taken.is_err() {
            eprintln!("pve-ha-crm: no manager lock in this round");
        }
    }
    Some(is_holding)
}

/// A master that ends gives its lock back.
fn resign(host: &Host) {
    let mut status = manager(host);
    if status.master_node.as_deref() == Some(&host.nodename()) {
        status.master_node = None;
        let _ = write(host, MANAGER, &serde_json::to_string(&status).unwrap_or_default());
    }
}
