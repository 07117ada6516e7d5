//! The local resource manager (LRM). It carries out the master's requests on its node, and keeps the node's watchdog
//! armed while it has resources (PVE/HA/LRM.pm).

use super::{LrmStatus, ManagerStatus, Outcome, Service, lrm_status, manager_status, to_json};
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::migration::{self, Options};
use crate::tasks::epoch;

/// The number of rounds without a resource after which the LRM releases the watchdog.
const MAX_IDLE_ROUNDS: u32 = 10;

/// State that the LRM keeps in memory only.
#[derive(Default)]
pub struct Lrm {
    idle_rounds: u32,
}

/// Whether a resource counts as active (PVE/HA/Tools.pm, `count_active_services`).
fn is_active(service: &Service) -> bool {
    !["stopped", "freeze", "error", "request_start"].contains(&service.state.as_str())
}

impl Lrm {
    /// Runs one round and returns whether the watchdog is armed.
    pub fn round(&mut self, host: &Host) -> bool {
        let (node, status) = (host.nodename(), manager_status(host));
        let mut lrm = lrm_status(host, &node);
        let is_maintenance_requested =
            status.node_request.get(&node).is_some_and(|request| request.contains_key("maintenance"));
        lrm.mode = match (is_maintenance_requested, &status.disarm) {
            (true, _) => "maintenance",
            (_, Some(_)) => "disarm",
            _ => "active",
        }
        .to_owned();
        let involves_node = |entry: &&Service| entry.node == node || entry.target.as_ref() == Some(&node);
        let active_count =
            status.service_status.values().filter(involves_node).filter(|entry| is_active(entry)).count();
        lrm.state = self.state(&node, &status, &lrm, active_count).to_owned();
        let local_services = || status.service_status.iter().filter(|(_, service)| service.node == node);
        // A result is kept for as long as its request is current.
        lrm.results.retain(|uid, _| local_services().any(|(_, service)| service.uid == *uid));
        publish(host, &node, &mut lrm);
        if lrm.state != "wait_for_agent_lock" {
            for (sid, service) in local_services() {
                apply_request(host, &node, sid, service, &mut lrm);
            }
        }
        // In maintenance mode, the watchdog is released once the last resource has left.
        lrm.state == "active" || (lrm.state == "maintenance" && active_count > 0)
    }

    fn state(
        &mut self,
        node: &str,
        status: &ManagerStatus,
        lrm: &LrmStatus,
        active_count: usize,
    ) -> &'static str {
        match (lrm.state.as_str(), lrm.mode.as_str()) {
            (_, "disarm") => "wait_for_agent_lock",
            ("active" | "maintenance", "maintenance") => "maintenance",
            ("active" | "maintenance", _) => {
                let has_resources = status.service_status.values().any(|entry| entry.node == node);
                self.idle_rounds = if has_resources { 0 } else { self.idle_rounds + 1 };
                if self.idle_rounds > MAX_IDLE_ROUNDS { "wait_for_agent_lock" } else { "active" }
            }
            _ if active_count > 0 => "active",
            _ => "wait_for_agent_lock",
        }
    }
}

fn apply_request(host: &Host, node: &str, sid: &str, service: &Service, lrm: &mut LrmStatus) {
    let local_guests: Vec<Guest> =
        [false, true].into_iter().flat_map(|is_container| guests::local_guests(host, is_container)).collect();
    let Some(guest) = local_guests.iter().find(|guest| guest.sid() == sid) else { return };
    let succeeded = match service.state.as_str() {
        "started" => guests::is_running(host, guest.id) || guests::start(host, guest).is_ok(),
        "request_stop" | "stopped" => {
            guests::stop(host, guest.id);
            true
        }
        "migrate" | "relocate" if !lrm.results.contains_key(&service.uid) => {
            let target = service.target.as_deref().unwrap_or_default();
            // A container is shut down before PVE checks whether it can be migrated (PVE/HA/Resources/PVECT.pm,
            // `migrate`).
            if guest.is_container {
                guests::stop(host, guest.id);
            }
            let options = Options { with_local_disks: true, force: true };
            // The LRM must keep updating its timestamp during the migration.
            std::thread::scope(|scope| {
                let worker =
                    scope.spawn(|| migration::migrate(host, guest, target, options, &|_| ()).is_ok());
                while !worker.is_finished() {
                    publish(host, node, lrm);
                    std::thread::sleep(std::time::Duration::from_millis(500));
                }
                worker.join().unwrap_or(false)
            })
        }
        _ => return,
    };
    let outcome =
        Outcome { sid: sid.to_owned(), state: service.state.clone(), exit_code: u8::from(!succeeded) };
    if lrm.results.insert(service.uid.clone(), outcome).is_none() {
        publish(host, node, lrm);
    }
}

fn publish(host: &Host, node: &str, lrm: &mut LrmStatus) {
    lrm.timestamp = epoch();
    let _ =
        host.write(&format!("/etc/pve/nodes/{node}/lrm_status"), to_json(lrm).to_string().as_bytes(), 0o640);
}
