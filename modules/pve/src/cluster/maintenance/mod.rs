//! Takes a member out of service and back: its guests leave before somebody switches it off, and come home afterwards. High
//! availability moves its own guests, by its maintenance mode; the others migrate.
//!
//! Every phase may be repeated, and none is undone: a guest that has moved runs well where it is. What was cut off goes on.

mod facts;
mod forecast;
mod movement;
mod obstacles;
mod plan;
pub mod reboots;
mod record;
pub mod rest;
#[cfg(test)]
mod tests;
pub mod upgrade;
mod way;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::admission::Standing;
use crate::formats::guest_config;
use crate::formats::inventory::WantedNode;
use crate::operation::audit::Entry;
use crate::operation::{Operation, Run, audit};
use crate::tools::guests::{self, Kind};
use crate::tools::{ceph, ha_manager, lrm, names};
use crate::{Deadline, Node, Progress, ha, observe};
pub use facts::{Facts, Guest};
use movement::{migrate, shut_all_down, start_all};
pub use plan::{Plan, plan};
pub use record::{Moved, Record, Stopped, all as in_maintenance};

/// The mark that holds the request.
const MARK: &str = "maintenance";
const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
/// `ha-manager` takes a second of Perl, and the manager itself looks every ten.
const LOOK: Duration = Duration::from_secs(2);
/// Migrations of a guest of high availability that may fail.
const ATTEMPTS: usize = 2;
const RESOURCES: &str = "/etc/pve/ha/resources.cfg";

/// What is wanted of a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// What is to be done.
    pub action: Action,
    /// Guests that may be shut down where they can't move.
    pub shut_down: Vec<u32>,
    /// The node is not about to be switched off, so those guests can keep running.
    pub stays_on: bool,
    /// Whether disks on local storages may be copied.
    pub local_disks: bool,
    /// Refusals that are to be none.
    pub ignore: Vec<String>,
    /// What becomes of each guest, as it was decided.
    pub moves: Vec<Moved>,
    /// Guests that are shut down.
    pub stops: Vec<Stopped>,
    /// Guests that keep running here.
    pub stays: Vec<u32>,
}

/// The ways of a node and its guests.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// All guests leave this node.
    #[default]
    Leave,
    /// This node takes guests again. They come home, or stay where they are.
    Return {
        /// Whether they come home.
        with_guests: bool,
    },
    /// Guests of another node, which is in service again, go home from here.
    SendHome {
        /// That node.
        to: String,
    },
}

impl Request {
    fn is_ignored(&self, id: &str) -> bool {
        self.ignore.iter().any(|ignored| ignored == id)
    }
}

/// What is done to a node, the same words whenever the same is asked for.
pub fn target(own: &str, action: &Action) -> String {
    match action {
        Action::Leave => format!("{own} out of service"),
        Action::Return { .. } => format!("{own} back into service"),
        Action::SendHome { to } => format!("guests of {to} back from {own}"),
    }
}

/// Guests of this node that run, or those that are on it and off.
fn running(node: &Node, own: &str) -> anyhow::Result<Vec<(u32, Kind)>> {
    let here = observe::all_guests(node)?.remove(own).unwrap_or_default();
    let mut found = Vec::new();
    for kind in [Kind::Qemu, Kind::Lxc] {
        // Each program takes a second: only who has such guests is asked.
        if here.iter().any(|guest| Kind::of(&guest.kind) == kind) {
            found.extend(guests::running(node, kind, TOOL_TIMEOUT)?.into_iter().map(|vmid| (vmid, kind)));
        }
    }
    Ok(found)
}

/// The mode of a node outlives the last resource, and the next one would find it so.
fn has_ha(node: &Node) -> anyhow::Result<bool> {
    let has_resources = node.read(RESOURCES)?.is_some_and(|text| !text.trim().is_empty());
    Ok(has_resources || lrm::Manager::read(node)?.has_maintenance())
}

/// Those of the guests that high availability manages, and the others.
fn split_by_ha(node: &Node, guests: Vec<Stopped>) -> anyhow::Result<(Vec<Stopped>, Vec<Stopped>)> {
    if guests.is_empty() || !has_ha(node)? {
        return Ok((Vec::new(), guests));
    }
    let status = ha_manager::status(node, TOOL_TIMEOUT)?;
    Ok(guests.into_iter().partition(|guest| status.manages(&guest.kind.sid(guest.vmid))))
}

/// Names of the nodes that are out of service, by the record of it or by high availability's own mode.
pub fn out_of_service(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let mut names: BTreeSet<String> = record::out_of_service(node)?.into_iter().collect();
    names.extend(lrm::Manager::read(node)?.in_maintenance().map(str::to_owned));
    Ok(names)
}

/// Looks at this node. `nodes` tell how much memory the others have left.
pub fn look(node: &Node, nodes: &[WantedNode]) -> anyhow::Result<Facts> {
    let own = names::own_name(node)?;
    let conf = observe::shared_conf(node)?
        .context("this node is not in a cluster: there is nowhere for its guests to go")?;
    let mut here = Vec::new();
    for (vmid, kind) in running(node, &own)? {
        let path = format!("/etc/pve/nodes/{own}/{}/{vmid}.conf", kind.directory());
        let config = guest_config::parse(&node.read(&path)?.unwrap_or_default());
        let machine = if config.has_clipboard { guests::machine(node, vmid, TOOL_TIMEOUT)? } else { None };
        here.push(Guest { vmid, kind, config, machine });
    }
    let reported = || nodes.iter().filter_map(|node| Some((node.name.clone(), node.facts()?)));
    Ok(Facts {
        guests: here,
        standing: Standing::of(node, &conf)?,
        // Also those that somebody has put there by high availability's own mode.
        in_maintenance: out_of_service(node)?.into_iter().chain(in_maintenance(node)?).collect(),
        out_of_service: out_of_service(node)?.into_iter().collect(),
        ha: if has_ha(node)? { Some(ha_manager::status(node, TOOL_TIMEOUT)?) } else { None },
        rules: ha::Config::read(node)?.placement(),
        storages: node.read("/etc/pve/storage.cfg")?.unwrap_or_default(),
        replication: node.read("/etc/pve/replication.cfg")?.unwrap_or_default(),
        mappings: observe::mappings(node)?,
        memory: reported().filter_map(|(name, facts)| Some((name, facts.memory_available?))).collect(),
        interfaces: reported().filter_map(|(name, facts)| Some((name, facts.interfaces.clone()?))).collect(),
        hook_scripts: reported()
            .filter_map(|(name, facts)| Some((name, facts.hook_scripts.clone()?)))
            .collect(),
        processors: reported().filter_map(|(name, facts)| Some((name, facts.processor.clone()?))).collect(),
        cpus: reported().filter_map(|(name, facts)| Some((name, facts.cpus?))).collect(),
        id_ranges: reported().filter_map(|(name, facts)| Some((name, facts.id_ranges.clone()?))).collect(),
        controller: controller(node)?,
        ceph: ceph::needs(node, &own)?,
        own,
    })
}

/// The IP address that Ansible comes from, and the MAC address that this node reaches it at (proc(5), `net/arp`).
fn controller(node: &Node) -> anyhow::Result<Vec<String>> {
    let Some(connection) = audit::connection(node) else { return Ok(Vec::new()) };
    let address = connection.split(' ').next().unwrap_or_default().to_lowercase();
    let table = node.read("/proc/net/arp")?.unwrap_or_default();
    let neighbours = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let hardware = neighbours.filter(|words| words.first() == Some(&address.as_str()));
    let hardware: Vec<String> = hardware.filter_map(|words| Some(words.get(3)?.to_lowercase())).collect();
    Ok([address].into_iter().chain(hardware).collect())
}

/// Whether there is nothing to do.
pub fn is_done(node: &Node, request: &Request, facts: &Facts) -> anyhow::Result<bool> {
    let is_marked = facts.ha.as_ref().is_some_and(|ha| ha.is_in_maintenance(&facts.own));
    Ok(match &request.action {
        Action::Leave => {
            let is_known = Record::load(node, &facts.own)?.is_some_and(|record| !record.is_back);
            let is_empty = facts.guests.iter().all(|guest| request.stays.contains(&guest.vmid));
            is_known && is_empty && (facts.ha.is_none() || is_marked)
        }
        Action::Return { .. } => Record::load(node, &facts.own)?.is_none() && !is_marked,
        Action::SendHome { to } => guests_of(node, to, &facts.own)?.is_empty(),
    })
}

impl Operation for Request {
    const KIND: &'static str = "maintenance";
    const GOES_ON_AFTER_A_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own, &self.action)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.target()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        phases(run, &self)
    }

    /// Goes on with what was cut off.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        request(run)?.map(|request| phases(run, &request)).transpose()
    }

    /// Takes a node back into service whose guests did not all leave it: those that were shut down start again. Those that have moved run
    /// well where they are.
    fn undo(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let Some(request) = request(run)?.filter(|request| request.action == Action::Leave) else {
            return Ok(false);
        };
        let own = &request.own;
        if Record::load(run.node, own)?.is_none_or(|record| record.is_back) {
            return Ok(false);
        }
        return_to_service(run, own, true, false)?;
        let away = Record::load(run.node, own)?.unwrap_or_default().moved;
        let away: Vec<String> = away.iter().map(|guest| format!("{} on {}", guest.vmid, guest.to)).collect();
        let text = match away.is_empty() {
            true => String::new(),
            false => format!(
                ". Guests that already moved keep running ({}): playbooks/maintenance.yml -e pve_maintenance={own} -e \
             pve_maintenance_state=absent brings them back",
                away.join(", ")
            ),
        };
        run.warn(format!("{own} is in service again{text}"));
        Ok(true)
    }
}

fn request(run: &Run<'_>) -> anyhow::Result<Option<Request>> {
    let read = |text| serde_json::from_str(text).context("the journal's mark \"maintenance\"");
    run.marked(MARK).map(read).transpose()
}

fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    match &request.action {
        Action::Leave => leave(run, request),
        Action::Return { with_guests } => come_back(run, request, *with_guests),
        Action::SendHome { to } => send_back(run, request, to),
    }
}

fn leave(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let own = &request.own;
    // Before the first guest goes: who comes after a crash must know where they are.
    run.step("write down where the guests go", |run| {
        let mut record = Record::load(run.node, own)?.unwrap_or_default();
        (record.version, record.is_back) = (1, false);
        record.moved.retain(|known| !request.moves.iter().any(|one| one.vmid == known.vmid));
        record.moved.extend(request.moves.iter().cloned());
        record.stopped.retain(|known| !request.stops.contains(known));
        record.stopped.extend(request.stops.iter().cloned());
        record.save(run.node, own)?;
        Ok(((), format!("{} migrate, {} are shut down", request.moves.len(), request.stops.len())))
    })?;
    let (managed, unmanaged) = split_by_ha(run.node, request.stops.clone())?;
    // In maintenance mode, high availability migrates every guest that runs, whether or not it can run elsewhere.
    shut_all_down(run, own, &managed)?;
    // Before the others leave, so that it sends none here meanwhile.
    if has_ha(run.node)? {
        run.step("migrate the guests of high availability", |run| {
            ha_manager::set_maintenance(run.node, own, true, TOOL_TIMEOUT)?;
            let what = format!("high availability to take its guests from {own}");
            let mut failures = BTreeMap::new();
            run.deadline.wait(run.node, &what, LOOK, || {
                ensure_moving(run.node, own, &mut failures)?;
                let status = ha_manager::status(run.node, TOOL_TIMEOUT)?;
                let busy = status.busy_on(own);
                // The mode is shown before the guests have left.
                Ok(match (status.is_in_maintenance(own), busy.is_empty()) {
                    (true, true) => Progress::Done(((), "none is left".to_owned())),
                    (false, _) => Progress::Pending(format!("{own} is not in maintenance mode yet")),
                    (true, false) => Progress::Pending(busy.join(", ")),
                })
            })
        })?;
    }
    for moved in &request.moves {
        run.step(&format!("migrate {} {} to {}", moved.kind.word(), moved.vmid, moved.to), |run| {
            migrate(run, own, moved, &moved.to, request.local_disks)
        })?;
    }
    // Last, so that they are off for as short as can be, and not at all where another one does not move.
    shut_all_down(run, own, &unmanaged)?;
    run.step("check whether a guest is left", |run| {
        let left: Vec<String> = running(run.node, own)?
            .iter()
            .filter(|(vmid, _)| !request.stays.contains(vmid))
            .map(|(vmid, _)| vmid.to_string())
            .collect();
        ensure!(left.is_empty(), "new guests run on {own}: {}: run again", left.join(", "));
        Ok(((), "none is left to move".to_owned()))
    })?;
    if ceph::has_osd(&ceph::here(run.node)?) {
        run.step("make Ceph wait for the node", |run| {
            let mut record = Record::load(run.node, own)?.unwrap_or_default();
            match ceph::waits_for(run.node, own) {
                // What somebody else has set stays when the node comes back.
                Ok(true) if !record.is_ceph_waiting => return Ok(((), "it was set before".to_owned())),
                Err(error) if request.is_ignored("ceph-forecast") => return Ok(((), format!("{error:#}"))),
                result => result?,
            };
            record.is_ceph_waiting = true;
            record.save(run.node, own)?;
            ceph::set_waits_for(run.node, own, true)?;
            Ok(((), "its data stays where it is".to_owned()))
        })?;
    }
    Ok(json!({ "moved": request.moves, "stopped": request.stops }))
}

/// High availability tries for ever, and a container is off meanwhile.
fn ensure_moving(
    node: &Node,
    own: &str,
    failures: &mut BTreeMap<String, BTreeSet<String>>,
) -> anyhow::Result<()> {
    for (attempt, sid) in lrm::failed_moves(node, own)? {
        let attempts = failures.entry(sid.clone()).or_default();
        attempts.insert(attempt);
        ensure!(
            attempts.len() < ATTEMPTS,
            "{sid} can't be moved off {own}: {ATTEMPTS} migrations failed. \"journalctl -u pve-ha-lrm\" on {own} says why"
        );
    }
    Ok(())
}

fn come_back(run: &mut Run<'_>, request: &Request, with_guests: bool) -> anyhow::Result<Value> {
    let moved = return_to_service(run, &request.own, with_guests, true)?;
    if has_ha(run.node)? {
        for guest in ha_manager::status(run.node, TOOL_TIMEOUT)?.failed() {
            run.warn(format!(
                "high availability has given up {guest}: \"journalctl -u pve-ha-lrm\" there says why"
            ));
        }
    }
    Ok(json!({ "moved": moved, "stopped": [] }))
}

/// Gives the node back, and returns the guests that are to come home. High availability brings its own back by itself: who is patient
/// waits for that.
fn return_to_service(
    run: &mut Run<'_>,
    own: &str,
    with_guests: bool,
    is_patient: bool,
) -> anyhow::Result<Vec<Moved>> {
    let mut record = Record::load(run.node, own)?.unwrap_or_default();
    let places = observe::all_guests(run.node)?;
    let is_here = |vmid: u32| places.get(own).is_some_and(|here| here.iter().any(|found| found.vmid == vmid));
    // A container whose migration was cut off is off, and never left.
    let never_left = record.moved.iter().filter(|guest| guest.kind == Kind::Lxc && is_here(guest.vmid));
    let never_left: Vec<Stopped> =
        never_left.map(|guest| Stopped { vmid: guest.vmid, kind: guest.kind }).collect();
    let (managed, unmanaged) = split_by_ha(run.node, [record.stopped.clone(), never_left].concat())?;
    // These need not wait for high availability, which takes minutes to bring its guests back.
    let mut failed = start_all(run, own, &unmanaged);
    if has_ha(run.node)? {
        run.step("give the node back to high availability", |run| {
            ha_manager::set_maintenance(run.node, own, false, TOOL_TIMEOUT)?;
            let what = format!("high availability to use {own} again, and to bring its guests back");
            // It decides a round later who goes home: who is at rest in two looks that are further apart is at rest.
            let mut rests_since = None;
            run.deadline.wait(run.node, &what, LOOK, || {
                let status = ha_manager::status(run.node, TOOL_TIMEOUT)?;
                let moving = if is_patient { status.moving() } else { status.moving_on(own) };
                if status.is_in_maintenance(own) || !moving.is_empty() {
                    rests_since = None;
                    let mode =
                        format!("{own} is {}", status.nodes.get(own).map_or("unknown", String::as_str));
                    return Ok(Progress::Pending(if moving.is_empty() { mode } else { moving.join(", ") }));
                }
                let since = *rests_since.get_or_insert(run.node.monotonic());
                let is_settled = run.node.monotonic().saturating_sub(since) >= HA_ROUNDS;
                Ok(match is_settled {
                    true => Progress::Done(((), "none of its guests is moving".to_owned())),
                    false => Progress::Pending("it may still move guests".to_owned()),
                })
            })
        })?;
    }
    // Also where none of its OSDs came up again.
    if record.is_ceph_waiting && run.node.exists(crate::ceph::CONF) {
        run.step("stop Ceph from waiting for the node", |run| {
            ceph::set_waits_for(run.node, own, false)?;
            record.is_ceph_waiting = false;
            record.save(run.node, own).map(|()| ((), String::new()))
        })?;
    }
    failed.extend(start_all(run, own, &managed));
    record.stopped.clear();
    let places = observe::all_guests(run.node)?;
    // A guest that somebody has moved since is where it shall be.
    let is_there = |guest: &Moved| {
        places.get(&guest.to).is_some_and(|there| there.iter().any(|found| found.vmid == guest.vmid))
    };
    record.moved.retain(|guest| with_guests && is_there(guest));
    record.is_back = true;
    run.step("remove the node from those in maintenance", |run| {
        match record.moved.is_empty() {
            true => drop(Record::forget(run.node, own)?),
            false => record.save(run.node, own)?,
        }
        Ok(((), format!("{} guests are to move back", record.moved.len())))
    })?;
    ensure!(
        failed.is_empty(),
        "{own} is in service, and guests do not start: {}. Start them yourself, and run again, which brings the \
         others back",
        failed.join("; ")
    );
    Ok(record.moved)
}

/// More than one round of the HA manager, which has ten seconds.
const HA_ROUNDS: Duration = Duration::from_secs(12);

/// Guests of another node that went to this one for its maintenance, and are here still.
fn guests_of(node: &Node, name: &str, own: &str) -> anyhow::Result<Vec<Moved>> {
    let here = observe::guests(node, own)?;
    let record = Record::load(node, name)?.unwrap_or_default();
    Ok(record.moved.into_iter().filter(|guest| guest.to == own && here.contains(&guest.vmid)).collect())
}

fn send_back(run: &mut Run<'_>, request: &Request, to: &str) -> anyhow::Result<Value> {
    let own = &request.own;
    let conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    if !Standing::of(run.node, &conf)?.online.contains(to) {
        bail!("{to} is not online: its guests stay here until it is");
    }
    let guests = guests_of(run.node, to, own)?;
    for guest in &guests {
        run.step(&format!("migrate {} {} to {to}", guest.kind.word(), guest.vmid), |run| {
            migrate(run, own, guest, to, request.local_disks)
        })?;
        forget_guest(run.node, to, guest.vmid)?;
    }
    // Those that are no longer where they went stay where they are.
    if let Some(mut record) = Record::load(run.node, to)? {
        record.moved.retain(|guest| guest.to != *own);
        match record.moved.is_empty() && record.stopped.is_empty() {
            true => drop(Record::forget(run.node, to)?),
            false => record.save(run.node, to)?,
        }
    }
    Ok(json!({ "moved": guests, "stopped": [] }))
}

fn forget_guest(node: &Node, name: &str, vmid: u32) -> anyhow::Result<()> {
    let Some(mut record) = Record::load(node, name)? else { return Ok(()) };
    record.moved.retain(|guest| guest.vmid != vmid);
    record.save(node, name)
}

/// Waits until this node has no guest that runs: for who is about to switch it off.
pub fn ensure_empty(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let own = names::own_name(node)?;
    deadline.wait(node, &format!("all guests to leave {own}"), LOOK, || {
        let left: Vec<String> = running(node, &own)?.iter().map(|(vmid, _)| vmid.to_string()).collect();
        Ok(if left.is_empty() { Progress::Done(()) } else { Progress::Pending(left.join(", ")) })
    })
}
