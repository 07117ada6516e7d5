//! The cluster resource manager (CRM). On the master node, it processes commands and decides the state of
//! every node and resource (PVE/HA/Manager.pm).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::config::{Section, resources, rules};
use super::rules::allowed_nodes;
use super::{
    COMMANDS, Disarm, LOCK, LrmStatus, MANAGER, ManagerStatus, Outcome, Service, lrm_status, read_or_empty,
    write,
};
use crate::api::with_cluster_lock;
use crate::corosync::MemberState;
use crate::delays::Step;
use crate::guests;
use crate::host::Host;
use crate::tasks::epoch;

/// State that the master keeps in memory only.
#[derive(Default)]
pub struct Crm {
    last_online: BTreeMap<String, Instant>,
}

/// The cluster state during one round.
struct Round<'a> {
    host: &'a Host,
    rules: Vec<Section>,
    online: Vec<String>,
    /// Nodes that have been offline long enough to be fenced.
    fenceable_nodes: BTreeSet<String>,
    lrms: BTreeMap<String, LrmStatus>,
}

impl Crm {
    /// Runs one round as the master.
    pub fn round(&mut self, host: &Host, members: &[MemberState], mut status: ManagerStatus) {
        let lrms: BTreeMap<String, LrmStatus> =
            members.iter().map(|member| (member.name.clone(), lrm_status(host, &member.name))).collect();
        status.master_node = Some(host.nodename());
        self.update_nodes(members, &lrms, &mut status);
        let limit = host.delays.duration(Step::HaFenceDelay);
        let is_fenceable =
            |name: &&String| self.last_online.get(*name).is_some_and(|since| since.elapsed() >= limit);
        let is_online = |name: &&String| status.node_status.get(*name).is_some_and(|state| state == "online");
        let names = || members.iter().map(|member| &member.name);
        let round = Round {
            host,
            rules: rules(host),
            online: names().filter(is_online).cloned().collect(),
            fenceable_nodes: names().filter(is_fenceable).cloned().collect(),
            lrms,
        };
        let configured = resources(host);
        if status.disarm.is_none() {
            round.update_resources(&configured, &mut status);
        }
        round.run_commands(&mut status);
        if !round.hold_while_disarmed(&mut status) {
            round.decide(&configured, &mut status);
            round.fence(&mut status);
        }
        status.timestamp = Some(epoch());
        let _ = write(host, MANAGER, &serde_json::to_string(&status).unwrap_or_default());
    }

    /// Updates the state of each node (PVE/HA/NodeStatus.pm).
    fn update_nodes(
        &mut self,
        members: &[MemberState],
        lrms: &BTreeMap<String, LrmStatus>,
        status: &mut ManagerStatus,
    ) {
        status.node_status.retain(|name, _| members.iter().any(|member| member.name == *name));
        for member in members {
            let now = Instant::now();
            let last_seen = self.last_online.entry(member.name.clone()).or_insert(now);
            if member.is_online {
                *last_seen = now;
            }
            let mode = lrms.get(&member.name).map_or("", |lrm| lrm.mode.as_str());
            let state = status.node_status.entry(member.name.clone()).or_insert_with(|| "unknown".to_owned());
            let next = match (member.is_online, state.as_str()) {
                (_, "fence") => "fence",
                (true, _) if mode == "maintenance" => "maintenance",
                (true, _) => "online",
                (false, "maintenance") if mode == "maintenance" => "maintenance",
                (false, _) => "unknown",
            };
            next.clone_into(state);
        }
    }
}

impl Service {
    /// Changes the state and assigns a new `uid`, which identifies the new request.
    fn change_state(&mut self, state: &str, target: Option<&str>) {
        *self = Service {
            state: state.to_owned(),
            node: self.node.clone(),
            uid: new_uid(state),
            maintenance_node: self.maintenance_node.clone(),
            failed_nodes: self.failed_nodes.clone(),
            target: target.map(str::to_owned),
            ..Service::default()
        };
    }

    fn is_moving(&self) -> bool {
        ["migrate", "relocate"].contains(&self.state.as_str())
    }
}

/// Returns a unique ID in PVE's format: sixteen bytes, the size of an MD5 hash, in Base64.
fn new_uid(state: &str) -> String {
    use std::sync::atomic::{AtomicU32, Ordering};
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let text =
        format!("{state} {} {} {}", std::process::id(), epoch(), COUNT.fetch_add(1, Ordering::Relaxed));
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    base64::Engine::encode(&base64::engine::general_purpose::STANDARD_NO_PAD, &hash.as_ref()[..16])
}

impl Round<'_> {
    fn is_online(&self, node: &str) -> bool {
        self.online.iter().any(|name| name == node)
    }

    /// Adds newly configured resources and drops those that are no longer configured.
    fn update_resources(&self, configured: &[Section], status: &mut ManagerStatus) {
        let locations = guests::locations_by_sid(self.host);
        let managed: BTreeMap<String, &Section> = configured
            .iter()
            .filter(|resource| resource.state() != "ignored")
            .map(|resource| (resource.sid(), resource))
            .collect();
        for (sid, section) in &managed {
            let Some(location) = locations.get(sid).filter(|_| !status.service_status.contains_key(sid))
            else {
                continue;
            };
            let state = if section.state() == "started" { "request_start" } else { "request_stop" };
            let mut service = Service { node: location.clone(), ..Service::default() };
            service.change_state(state, None);
            status.service_status.insert(sid.clone(), service);
        }
        status.service_status.retain(|sid, _| managed.contains_key(sid));
    }

    /// Processes the queued commands. No response is sent to the caller.
    fn run_commands(&self, status: &mut ManagerStatus) {
        if read_or_empty(self.host, COMMANDS).is_empty() {
            return;
        }
        let commands = with_cluster_lock(self.host, LOCK, || {
            let queued = read_or_empty(self.host, COMMANDS);
            write(self.host, COMMANDS, "").map(|()| queued)
        });
        for line in commands.unwrap_or_default().lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["enable-node-maintenance", node] if status.disarm.is_none() && self.is_online(node) => {
                    let request = status.node_request.entry(node.to_owned()).or_default();
                    request.insert("maintenance".to_owned(), 1);
                }
                ["disable-node-maintenance", node] => drop(status.node_request.remove(node)),
                ["disarm-ha", mode] if status.disarm.is_none() => {
                    status.disarm = Some(Disarm { mode: mode.to_owned(), state: "disarming".to_owned() });
                }
                ["arm-ha"] => {
                    if status.disarm.take().is_some_and(|disarm| disarm.mode == "ignore") {
                        let locations = guests::locations_by_sid(self.host);
                        for (sid, service) in &mut status.service_status {
                            service.node = locations.get(sid).unwrap_or(&service.node).clone();
                        }
                    }
                }
                [action @ ("migrate" | "relocate"), sid, target] if self.is_online(target) => {
                    if let Some(service) =
                        status.service_status.get_mut(sid).filter(|entry| entry.node != target)
                    {
                        service.cmd = vec![action.to_owned(), target.to_owned()];
                    }
                }
                _ => eprintln!("ignoring command: {line}"),
            }
        }
    }

    /// Keeps all resources in place while HA is disarmed, and returns true in that case. Resources that are being moved
    /// or recovered are allowed to finish first.
    fn hold_while_disarmed(&self, status: &mut ManagerStatus) -> bool {
        let Some(disarm) = &mut status.disarm else { return false };
        let is_in_transit = |service: &Service| {
            service.is_moving() || ["fence", "recovery"].contains(&service.state.as_str())
        };
        if status.service_status.values().any(is_in_transit) {
            return false;
        }
        for service in status.service_status.values_mut() {
            if disarm.mode == "freeze" && !["freeze", "error"].contains(&service.state.as_str()) {
                service.change_state("freeze", None);
            }
        }
        let mut lrms = self.lrms.iter().filter(|(name, _)| self.is_online(name));
        if lrms.all(|(_, lrm)| lrm.mode == "disarm") {
            "disarmed".clone_into(&mut disarm.state);
        }
        true
    }

    fn decide(&self, configured: &[Section], status: &mut ManagerStatus) {
        let sids: Vec<String> = status.service_status.keys().cloned().collect();
        for sid in sids {
            let Some(config) = configured.iter().find(|resource| resource.sid() == sid) else { continue };
            // Repeat until the state stops changing.
            for _ in 0..8 {
                let previous = status.service_status[&sid].clone();
                let next = self.next_state(&sid, config, previous.clone(), status);
                let is_stable = next.state == previous.state;
                status.service_status.insert(sid.clone(), next);
                if is_stable {
                    break;
                }
            }
        }
    }

    fn next_state(
        &self,
        sid: &str,
        config: &Section,
        mut service: Service,
        status: &ManagerStatus,
    ) -> Service {
        let node = service.node.clone();
        let result: Option<&Outcome> = self.lrms.values().find_map(|lrm| lrm.results.get(&service.uid));
        let requested = if config.state() == "started" { "started" } else { "request_stop" };
        let mode = self.lrms.get(&node).map_or("", |lrm| lrm.mode.as_str());
        match service.state.as_str() {
            "request_start" => service.change_state("started", None),
            "request_stop" | "migrate" | "relocate" if self.fenceable_nodes.contains(&node) => {
                service.change_state("fence", None)
            }
            "request_stop" if result.is_some() => service.change_state("stopped", None),
            "migrate" | "relocate" => {
                if let Some(result) = result {
                    if result.exit_code == 0 {
                        service.node = service.target.clone().unwrap_or(node);
                    }
                    service.change_state(requested, None);
                }
            }
            "stopped" if !service.cmd.is_empty() => self.run_move_command(&mut service),
            "stopped" if config.state() == "disabled" => {}
            "stopped" if self.fenceable_nodes.contains(&node) => service.change_state("fence", None),
            "stopped" if config.state() == "started" => service.change_state("request_start", None),
            "freeze" if mode == "active" => service.change_state(requested, None),
            "error" if config.state() == "disabled" => {
                service.failed_nodes.clear();
                service.change_state("stopped", None);
            }
            "recovery" => {
                if let Some(target) = self.select_node(sid, &service, status, true) {
                    let _ = guests::move_from_fenced_node(self.host, sid, &node, &target);
                    service.node = target;
                    service.change_state(requested, None);
                }
            }
            "started" => self.next_state_when_started(sid, config, &mut service, result, status),
            _ => {}
        }
        service
    }

    /// Starts the migration or relocation that the administrator has requested, or drops it if its target is offline.
    fn run_move_command(&self, service: &mut Service) {
        if let [action, target] = &std::mem::take(&mut service.cmd)[..]
            && self.is_online(target)
        {
            service.change_state(action, Some(target));
        }
    }

    fn next_state_when_started(
        &self,
        sid: &str,
        config: &Section,
        service: &mut Service,
        result: Option<&Outcome>,
        status: &ManagerStatus,
    ) {
        let node = service.node.clone();
        let is_in_maintenance = status.node_status.get(&node).is_some_and(|state| state == "maintenance");
        if self.fenceable_nodes.contains(&node) {
            return service.change_state("fence", None);
        }
        if !self.is_online(&node) && !is_in_maintenance {
            return;
        }
        if is_in_maintenance {
            service.maintenance_node = Some(node.clone());
        }
        if config.state() != "started" {
            return service.change_state("request_stop", None);
        }
        if !service.cmd.is_empty() {
            return self.run_move_command(service);
        }
        let has_failed = result.is_some_and(|result| result.exit_code != 0);
        if has_failed {
            service.running = None;
            service.failed_nodes.push(node.clone());
            if service.failed_nodes.len()
                > config.value("max_relocate").and_then(|text| text.parse().ok()).unwrap_or(1)
            {
                return service.change_state("error", None);
            }
        } else if result.is_some() {
            service.running = Some(1);
            service.failed_nodes.clear();
        }
        match self.select_node(sid, service, status, has_failed) {
            Some(target) if target != node => {
                if service.maintenance_node.as_ref().is_some_and(|original_node| *original_node != node) {
                    service.maintenance_node = None;
                }
                service
                    .change_state(if sid.starts_with("ct:") { "relocate" } else { "migrate" }, Some(&target));
            }
            Some(_) if service.maintenance_node.as_ref() == Some(&node) => service.maintenance_node = None,
            _ => {}
        }
    }

    /// Selects the node on which a resource should run. The resource stays on its current node unless the rules prefer
    /// another one.
    fn select_node(
        &self,
        sid: &str,
        service: &Service,
        status: &ManagerStatus,
        must_leave: bool,
    ) -> Option<String> {
        let mut candidates = allowed_nodes(&self.rules, sid, &self.online);
        let peer_nodes = |affinity: &str| -> BTreeSet<&str> {
            let other_resources = self
                .rules
                .iter()
                .filter(|rule| rule.kind == "resource-affinity")
                .filter(|rule| rule.value("affinity") == Some(affinity) && rule.value("disable").is_none())
                .map(|rule| rule.list("resources"))
                .filter(|resources| resources.contains(&sid))
                .flatten()
                .filter(|other| *other != sid);
            other_resources
                .filter_map(|other| Some(status.service_status.get(other)?.node.as_str()))
                .collect()
        };
        let excluded = peer_nodes("negative");
        candidates.retain(|node, _| !excluded.contains(node.as_str()));
        if let Some(node) = peer_nodes("positive").into_iter().find(|node| candidates.contains_key(*node)) {
            candidates.retain(|candidate, _| candidate == node);
        }
        let top_priority = *candidates.values().max()?;
        let mut best: Vec<&String> = candidates
            .iter()
            .filter(|(_, priority)| **priority == top_priority)
            .map(|(node, _)| node)
            .collect();
        best.retain(|node| !must_leave || !service.failed_nodes.contains(node));
        if let Some(original_node) =
            service.maintenance_node.as_ref().filter(|original_node| best.contains(original_node))
        {
            return Some(original_node.clone());
        }
        if !must_leave && best.contains(&&service.node) {
            return Some(service.node.clone());
        }
        // Running guests that are not HA-managed also count towards the load (`recompute_online_node_usage`).
        let mut unmanaged_guests = guests::cluster_guests(self.host);
        unmanaged_guests.retain(|(node, guest)| {
            !status.service_status.contains_key(&guest.sid()) && guests::runs_on(self.host, node, guest.id)
        });
        let occupied_nodes = || {
            status
                .service_status
                .values()
                .map(|other| &other.node)
                .chain(unmanaged_guests.iter().map(|(node, _)| node))
        };
        let load = |node: &String| occupied_nodes().filter(|other| *other == node).count();
        best.into_iter().min_by_key(|node| (load(node), (*node).clone())).cloned()
    }

    /// Advances fencing. A node counts as fenced once its lock has expired, because it has reset itself by then.
    fn fence(&self, status: &mut ManagerStatus) {
        let to_fence: BTreeSet<String> = status
            .service_status
            .values()
            .filter(|service| service.state == "fence")
            .map(|service| service.node.clone())
            .collect();
        for (_, state) in status.node_status.iter_mut().filter(|(node, _)| !to_fence.contains(*node)) {
            // The node has no resources left to fence, so its fencing is complete.
            if state == "fence" {
                "unknown".clone_into(state);
            }
        }
        let limit = self.host.delays.duration(Step::HaLock).as_secs();
        for node in to_fence {
            let last_update = self.lrms.get(&node).map_or(0, |lrm| lrm.timestamp);
            let has_expired = epoch() >= last_update + limit;
            let state = if has_expired { "unknown" } else { "fence" };
            status.node_status.insert(node.clone(), state.to_owned());
            for service in
                status.service_status.values_mut().filter(|entry| has_expired && entry.node == node)
            {
                if service.state == "fence" {
                    service.change_state("recovery", None);
                }
            }
        }
    }
}
