//! The local resource manager (LRM): does on its node what the master wants of it, and holds the node's watchdog while it has resources
//! (PVE/HA/LRM.pm).

use super::{LrmStatus, ManagerStatus, Outcome, Service, lrm_status, manager, to_json};
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::migration::{self, Options};
use crate::tasks::epoch;

/// Looks without a resource after which it lets go of the watchdog.
const IDLE: u32 = 10;

/// What it has in mind and not in its file.
#[derive(Default)]
pub struct Lrm {
    idle: u32,
}

/// PVE/HA/Tools.pm, `count_active_services`.
fn is_active(service: &Service) -> bool {
    !["stopped", "freeze", "error", "request_start"].contains(&service.state.as_str())
}

impl Lrm {
    /// One look; reports whether it holds the watchdog.
    pub fn round(&mut self, host: &Host) -> bool {
        let (own, status) = (host.nodename(), manager(host));
        let mut lrm = lrm_status(host, &own);
        let is_wanted =
            status.node_request.get(&own).is_some_and(|request| request.contains_key("maintenance"));
        lrm.mode = match (is_wanted, &status.disarm) {
            (true, _) => "maintenance",
            (_, Some(_)) => "disarm",
            _ => "active",
        }
        .to_owned();
        let is_here = |one: &&Service| one.node == own || one.target.as_ref() == Some(&own);
        let count = status.service_status.values().filter(is_here).filter(|one| is_active(one)).count();
        lrm.state = self.state(&own, &status, &lrm, count).to_owned();
        let mine = || status.service_status.iter().filter(|(_, service)| service.node == own);
        // An answer is kept as long as its order stands.
        lrm.results.retain(|uid, _| mine().any(|(_, service)| service.uid == *uid));
        publish(host, &own, &mut lrm);
        if lrm.state != "wait_for_agent_lock" {
            for (sid, service) in mine() {
                serve(host, &own, sid, service, &mut lrm);
            }
        }
        // In maintenance it lets go when the last resource has left.
        lrm.state == "active" || (lrm.state == "maintenance" && count > 0)
    }

    fn state(&mut self, own: &str, status: &ManagerStatus, lrm: &LrmStatus, count: usize) -> &'static str {
        match (lrm.state.as_str(), lrm.mode.as_str()) {
            (_, "disarm") => "wait_for_agent_lock",
            ("active" | "maintenance", "maintenance") => "maintenance",
            ("active" | "maintenance", _) => {
                let has_any = status.service_status.values().any(|one| one.node == own);
                self.idle = if has_any { 0 } else { self.idle + 1 };
                if self.idle > IDLE { "wait_for_agent_lock" } else { "active" }
            }
            _ if count > 0 => "active",
            _ => "wait_for_agent_lock",
        }
    }
}

fn serve(host: &Host, own: &str, sid: &str, service: &Service, lrm: &mut LrmStatus) {
    let all: Vec<Guest> = [false, true].into_iter().flat_map(|kind| guests::of_node(host, kind)).collect();
    let Some(guest) = all.iter().find(|guest| guest.sid() == sid) else { return };
    let done = match service.state.as_str() {
        "started" => guests::is_running(host, guest.id) || guests::start(host, guest).is_ok(),
        "request_stop" | "stopped" => {
            guests::stop(host, guest.id);
            true
        }
        "migrate" | "relocate" if !lrm.results.contains_key(&service.uid) => {
            let target = service.target.as_deref().unwrap_or_default();
            // A container is shut down before anybody asks whether it can go (PVE/HA/Resources/PVECT.pm, `migrate`).
            if guest.is_container {
                guests::stop(host, guest.id);
            }
            let options = Options { with_local_disks: true, force: true };
            // Its own sign must not stop for so long.
            std::thread::scope(|scope| {
                let way = scope.spawn(|| migration::migrate(host, guest, target, options, &|_| ()).is_ok());
                while !way.is_finished() {
                    publish(host, own, lrm);
                    std::thread::sleep(std::time::Duration::from_millis(500));
                }
                way.join().unwrap_or(false)
            })
        }
        _ => return,
    };
    let outcome = Outcome { sid: sid.to_owned(), state: service.state.clone(), exit_code: u8::from(!done) };
    if lrm.results.insert(service.uid.clone(), outcome).is_none() {
        publish(host, own, lrm);
    }
}

fn publish(host: &Host, own: &str, lrm: &mut LrmStatus) {
    lrm.timestamp = epoch();
    let _ =
        host.write(&format!("/etc/pve/nodes/{own}/lrm_status"), to_json(lrm).to_string().as_bytes(), 0o640);
}
