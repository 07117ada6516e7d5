//! Takes OSDs and daemons of this node out of Ceph. An OSD is destroyed only when Ceph says that every copy of its data is elsewhere; or,
//! where the copies have no other place until the next disk is there, that all data can be read without it.

use std::time::Duration;

use anyhow::{bail, ensure};
use formats::ceph::Disk;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::{ceph, disks, services};

use super::did::Did;
use super::osds::{self, Map, Osd};
use super::plan::Successor;
use super::{Service, apply, ceph_json, last_lines, place, pveceph, run_ceph, succession};

const LISTS: Duration = Duration::from_secs(60);
/// A daemon that is stopped says so to the monitors within seconds.
const DOWN: Duration = Duration::from_secs(90);
const LOOK: Duration = Duration::from_secs(2);
/// Each look is three questions, and data moves for minutes or hours.
const LOOK_AT_DATA: Duration = Duration::from_secs(10);

/// What leaves.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// OSDs.
    pub osds: Vec<u32>,
    /// Daemons.
    pub services: Vec<Service>,
    /// Who comes after the OSDs.
    pub successor: Successor,
    /// Disks that have nothing but these OSDs, and are empty afterwards.
    pub disks: Vec<String>,
    /// Whether the data has moved: until then the OSDs are only marked "out".
    pub is_emptied: bool,
}

impl Request {
    /// Those that are there still. Of one that was destroyed its place is, which a successor takes.
    pub fn present<'m>(&self, map: &'m Map) -> Vec<&'m Osd> {
        let is_there = |osd: &&Osd| !osd.is_destroyed || self.successor == Successor::None;
        self.osds.iter().filter_map(|id| map.osd(*id)).filter(is_there).collect()
    }

    /// Those that may have data.
    fn full<'m>(&self, map: &'m Map) -> Vec<&'m Osd> {
        self.present(map).into_iter().filter(|osd| !osd.is_destroyed).collect()
    }
}

/// Daemons of the request that are there still.
pub fn present_services(node: &Node, request: &Request) -> anyhow::Result<Vec<Service>> {
    let here = ceph::local_daemons(node)?;
    let is_here = |service: &Service| ceph::daemon_id(&here, service.word(), &request.own).is_some();
    Ok(request.services.iter().copied().filter(is_here).collect())
}

/// Disks on which nothing is but OSDs that leave for good, or databases of OSDs that leave: the next one's may be put there.
pub fn freed(node: &Node, request: &Request) -> anyhow::Result<Vec<String>> {
    if request.osds.is_empty() {
        return Ok(Vec::new());
    }
    let all = disks::list(node, &request.own, LISTS)?;
    disks::ensure_unique_osd_ids(&all)?;
    let databases = match all.iter().any(|disk| disk.databases > 0) {
        true => osds::databases(node, &request.osds)?,
        false => Vec::new(),
    };
    let leaves = |disk: &&Disk| match disk.osds.is_empty() {
        true => {
            let leaving = databases.iter().filter(|devices| devices.contains(&disk.device)).count();
            disk.databases > 0 && leaving == disk.databases as usize
        }
        false => request.successor == Successor::None && disk.osds.iter().all(|id| request.osds.contains(id)),
    };
    Ok(all.iter().filter(leaves).map(|disk| disk.path.clone()).collect())
}

/// What prevents it, each with the id of the reason. `moving` is what still keeps the OSDs; `is_foretold` says that their successors may
/// not be there yet.
pub fn faults(map: &Map, request: &Request, moving: &Moving, is_foretold: bool) -> Vec<String> {
    let leaving = request.present(map);
    let mut faults = Vec::new();
    for osd in leaving.iter().filter(|osd| osd.host != request.own) {
        // PVE/API2/Ceph/OSD.pm, `osd_belongs_to_node`
        faults.push(format!(
            "[ceph-node] osd.{id} is below {} in the CRUSH map, not below {own}, and Proxmox VE can't destroy it there. If \
             its disk is in {own}, \"ceph osd crush move osd.{id} host={own}\" puts it there, which moves data",
            osd.host,
            id = osd.id,
            own = request.own
        ));
    }
    // Who has no data any more needs no room elsewhere.
    let full: Vec<u32> = request.full(map).iter().map(|osd| osd.id).collect();
    if full.is_empty() {
        return faults;
    }
    // Copies that are missing, as those of an OSD that is down, are made all the same.
    let is_up = leaving.iter().any(|osd| osd.is_up);
    for flag in moving.stopped_by.iter().filter(|flag| is_up || *flag != STOPPING[0]) {
        faults.push(format!(
            "[ceph-flags] the flag {flag} is set, and keeps the data where it is: \"ceph osd unset {flag}\" once nobody needs it any more"
        ));
    }
    let (homeless, shortage) = (map.homeless(&full), map.shortage(&full));
    let (id, why, remedy) = match shortage {
        _ if !homeless.is_empty() => (
            "ceph-hosts",
            homeless.join("; "),
            "add OSDs on another node first, or give the pool a smaller size",
        ),
        Some(shortage) => ("ceph-space", shortage, "add disks first, or delete data"),
        None => return faults,
    };
    match request.successor {
        Successor::None => faults.push(format!("[{id}] {why}: {remedy}")),
        // The successor is in the map, and is no place for the data: out, of another class, or elsewhere in the CRUSH map.
        Successor::There if id == "ceph-hosts" && !is_foretold => faults.push(format!(
            "[{id}] the new OSD can't take over the data of osd.{}, which stays as it is ({why}): \"ceph osd tree\" shows the class and the \
             place of both",
            full[0]
        )),
        // The data is complete without it, or nobody can help.
        Successor::Now | Successor::There => {}
        Successor::Later if leaving.iter().all(|osd| !osd.is_up) => {}
        Successor::Later => faults.push(format!(
            "[{id}] the OSD works, and its copies have no other place ({why}). Add the new disk to pve_ceph_osds first; if \
             there is no free slot, run \"systemctl stop ceph-osd@{}\" on {}",
            full[0], request.own
        )),
    }
    faults
}

/// What keeps the OSDs from being destroyed; `None` where nothing does.
pub fn left(node: &Node, map: &Map, request: &Request) -> anyhow::Result<Option<Moving>> {
    let leaving = request.full(map);
    if leaving.is_empty() {
        return Ok(None);
    }
    let ids: Vec<String> = leaving.iter().map(|osd| osd.id.to_string()).collect();
    let asked = |verb: &str, ids: &[String]| {
        let words: Vec<&str> = ["osd", verb].into_iter().chain(ids.iter().map(String::as_str)).collect();
        // Its exit status is the answer (Ceph's manual, "Removing OSDs").
        run_ceph(node, &words).is_ok()
    };
    if asked("safe-to-destroy", &ids) {
        return Ok(None);
    }
    let status = ceph_json(node, &["status"])?;
    let all: Vec<u32> = leaving.iter().map(|osd| osd.id).collect();
    let up: Vec<String> = leaving.iter().filter(|osd| osd.is_up).map(|osd| osd.id.to_string()).collect();
    let may_lack_copies = match request.successor {
        Successor::None | Successor::There => false,
        Successor::Later => up.is_empty(),
        Successor::Now => true,
    };
    if may_lack_copies
        && (!map.homeless(&all).is_empty() || map.shortage(&all).is_some())
        && is_whole(&status)
        && (up.is_empty() || asked("ok-to-stop", &up))
    {
        return Ok(None);
    }
    Ok(Some(Moving::of(&status)))
}

/// Whether all data can be read and written.
pub(super) fn is_whole(status: &Value) -> bool {
    let groups = &status["pgmap"];
    let states = groups["pgs_by_state"].as_array().into_iter().flatten();
    // What nobody serves any more is "stale", and has the state that it was last seen in.
    let is_active = |state: &Value| {
        let words: Vec<&str> = state["state_name"].as_str().unwrap_or_default().split('+').collect();
        words.contains(&"active") && !words.contains(&"stale")
    };
    states.into_iter().all(is_active) && groups["unfound_objects"].as_u64().unwrap_or(0) == 0
}

/// How far Ceph is with moving data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moving {
    /// Objects that are not all where they should be.
    pub objects: u64,
    /// Objects that come to their place in a second.
    pub rate: u64,
    /// Flags by which somebody keeps data from moving.
    pub stopped_by: Vec<String>,
}

/// PrimaryLogPG.cc, `start_recovery_ops`.
const STOPPING: [&str; 3] = ["norebalance", "nobackfill", "norecover"];

impl Moving {
    fn of(status: &Value) -> Self {
        let number = |key: &str| status["pgmap"][key].as_u64().unwrap_or(0);
        // "noout,norebalance flag(s) set"
        let flags =
            status["health"]["checks"]["OSDMAP_FLAGS"]["summary"]["message"].as_str().unwrap_or_default();
        let flags = flags.split([',', ' ']).filter(|flag| STOPPING.contains(flag));
        Self {
            objects: number("misplaced_objects") + number("degraded_objects"),
            rate: number("recovering_objects_per_sec"),
            stopped_by: flags.map(str::to_owned).collect(),
        }
    }

    /// In words, with an estimate.
    pub fn line(&self) -> String {
        match (self.objects, self.rate) {
            (0, _) => "Ceph has not updated its statistics yet".to_owned(),
            (objects, 0) => format!("{objects} copies are still to be moved"),
            (objects, rate) => {
                let minutes = (objects / rate).div_ceil(60).max(1);
                format!("{objects} copies are still to be moved, {rate} a second: about {minutes} min")
            }
        }
    }
}

/// Waits for the data to move. What is still to be moved when the time is up; an error where nothing moved in all that time.
pub fn wait(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Option<Moving>> {
    let (mut first, mut last, mut moved) = (None, Moving::default(), false);
    let ended = deadline.wait(node, "the data to move to other OSDs", LOOK_AT_DATA, || {
        let map = Map::look(node)?;
        Ok(match left(node, &map, request)? {
            None => Progress::Done(()),
            Some(moving) => {
                moved |= moving.rate > 0 || first.get_or_insert(moving.objects) != &moving.objects;
                last = moving;
                Progress::Pending(last.line())
            }
        })
    });
    match ended {
        Ok(()) => Ok(None),
        Err(error) if error.downcast_ref::<Expired>().is_none() => Err(error),
        Err(_) if moved => Ok(Some(last)),
        Err(error) => {
            Err(error.context("Ceph is not moving any data: \"ceph -s\" and \"ceph health detail\" say why"))
        }
    }
}

/// Does it.
pub(super) fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let mut did = Did::default();
    let map = Map::look(run.node)?;
    let leaving: Vec<u32> = request.present(&map).iter().map(|osd| osd.id).collect();
    if !request.is_emptied {
        for id in leaving {
            did.step(run, format!("mark osd.{id} out"), |run| mark_out(run.node, id))?;
        }
        return Ok(did.into_result());
    }
    for id in leaving {
        did.step(run, format!("destroy osd.{id}"), |run| destroy(run, request, id))?;
    }
    for path in &request.disks {
        did.step(run, format!("empty {path}"), |run| clear(run.node, request, path))?;
    }
    // The monitor last: the others need it to be taken away.
    for kind in [Service::Mds, Service::Mgr, Service::Mon] {
        if present_services(run.node, request)?.contains(&kind) {
            did.step(run, format!("remove the {} of {}", kind.title(), request.own), |run| {
                remove(run, request, kind)
            })?;
        }
    }
    Ok(did.into_result())
}

fn mark_out(node: &Node, id: u32) -> anyhow::Result<String> {
    run_ceph(node, &["osd", "out", &id.to_string()])?;
    let is_in = osds::list(node)?.iter().any(|osd| osd.id == id && osd.is_in);
    ensure!(!is_in, "Ceph still puts data on osd.{id}");
    Ok(String::new())
}

fn destroy(run: &mut Run<'_>, request: &Request, id: u32) -> anyhow::Result<String> {
    let map = Map::look(run.node)?;
    let one = Request { osds: vec![id], ..request.clone() };
    // Time has passed since the look, and another disk may have failed.
    if let Some(moving) = left(run.node, &map, &one)? {
        bail!("osd.{id} has data that is not complete elsewhere: {}", moving.line());
    }
    if request.successor == Successor::None {
        succession::note_gone(run.node, &format!("osd.{id}"))?;
    }
    if map.osd(id).is_some_and(|osd| osd.is_destroyed) {
        run_ceph(run.node, &["osd", "purge", &id.to_string(), place::REALLY])?;
        return Ok("its place was kept for another disk".to_owned());
    }
    // `pveceph` destroys none that is "in" or up.
    mark_out(run.node, id)?;
    stop(run, id)?;
    // After three crashes systemd starts the unit no more for half an hour, also for a new OSD with this id. The command fails for a
    // unit that is not loaded, which has no such count.
    let _ = services::systemctl(run.node, &["reset-failed", &format!("ceph-osd@{id}.service")], DOWN);
    let has_place = matches!(request.successor, Successor::Later | Successor::Now);
    if let Some(osd) = map.osd(id).filter(|_| has_place) {
        place::note(run, osd)?;
    }
    let output = pveceph(run, &["osd", "destroy", &id.to_string(), "--cleanup", "1"])?;
    let is_there = osds::list(run.node)?.iter().any(|osd| osd.id == id);
    ensure!(!is_there, "Ceph still has osd.{id}: {}", last_lines(&output));
    place::restore(run)?;
    if request.successor == Successor::There {
        succession::forget(run.node, id)?;
    }
    // As where its disk can't be read any more.
    Ok(if output.is_success() { String::new() } else { last_lines(&output) })
}

/// Stops an OSD, and waits until its monitors know.
pub(super) fn stop(run: &Run<'_>, id: u32) -> anyhow::Result<()> {
    services::systemctl(run.node, &["stop", &format!("ceph-osd@{id}.service")], DOWN)?;
    run.deadline.within(run.node, DOWN).wait(run.node, &format!("osd.{id} to be down"), LOOK, || {
        let is_up = osds::list(run.node)?.iter().any(|osd| osd.id == id && osd.is_up);
        Ok(if is_up { Progress::Pending("it is up".to_owned()) } else { Progress::Done(()) })
    })
}

/// What is left of an OSD on its disk has no signature, and would keep the disk from being used again.
pub(super) fn clear(node: &Node, request: &Request, path: &str) -> anyhow::Result<String> {
    let all = disks::list(node, &request.own, LISTS)?;
    let Some(disk) = all.iter().find(|disk| disk.path == path) else {
        return Ok("it is not there any more".to_owned());
    };
    ensure!(disk.osds.is_empty(), "{path} has osd.{}", disk.osds[0]);
    match &disk.fault {
        None => return Ok("it is empty".to_owned()),
        Some(_) if disk.databases == 0 && disks::has_leftover_data(disk) => disks::clear(node, disk)?,
        // As a partition for a database, beside others.
        Some(fault) => return Ok(format!("left as it is: {fault}")),
    }
    Ok("its first 200 MiB and its last one are zeros".to_owned())
}

fn remove(run: &Run<'_>, request: &Request, service: Service) -> anyhow::Result<String> {
    let (own, here) = (&request.own, ceph::local_daemons(run.node)?);
    let Some(id) = ceph::daemon_id(&here, service.word(), own) else { return Ok(String::new()) };
    if service == Service::Mon {
        run_ceph(run.node, &["mon", "ok-to-rm", id])?;
    }
    let output = pveceph(run, &[service.word(), "destroy", id])?;
    let is_left = ceph::local_daemons(run.node)?.contains(&format!("{}.{id}", service.word()));
    ensure!(!is_left, "it is still there: {}", last_lines(&output));
    let what = format!("Ceph to forget the {} of {own}", service.title());
    apply::wait(run, &what, |status| !super::missing::has(status, service, own))?;
    Ok(String::new())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn flags_that_keep_data_where_it_is_are_reported() {
        let flags = |text: &str| {
            Moving::of(&json!({"health": {"checks": {"OSDMAP_FLAGS": {"summary": {"message": text}}}}}))
                .stopped_by
        };
        assert_eq!(flags("noout,norebalance,nobackfill flag(s) set"), ["norebalance", "nobackfill"]);
        assert!(flags("noout flag(s) set").is_empty() && Moving::of(&json!({})).stopped_by.is_empty());
    }

    #[test]
    fn data_is_whole_where_every_group_is_active() {
        let status = |states: &[&str], unfound: u64| {
            let states: Vec<Value> =
                states.iter().map(|state| json!({"state_name": state, "count": 1})).collect();
            json!({"pgmap": {"pgs_by_state": states, "unfound_objects": unfound}})
        };
        assert!(is_whole(&status(&["active+clean", "active+undersized+degraded"], 0)));
        assert!(!is_whole(&status(&["active+clean", "stale+active+clean"], 0)));
        assert!(!is_whole(&status(&["active+clean", "down"], 0)) && !is_whole(&status(&["inactive"], 0)));
        assert!(!is_whole(&status(&["active+recovering"], 1)));
    }

    #[test]
    fn what_is_left_is_reported_with_an_estimate() {
        let line = |objects, rate| Moving { objects, rate, ..Moving::default() }.line();
        assert_eq!(line(90_000, 100), "90000 copies are still to be moved, 100 a second: about 15 min");
        assert_eq!(line(5, 100), "5 copies are still to be moved, 100 a second: about 1 min");
        assert_eq!(line(5, 0), "5 copies are still to be moved");
    }
}
