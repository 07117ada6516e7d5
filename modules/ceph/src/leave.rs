//! Removes OSDs and daemons of this node from Ceph.
//!
//! An OSD is destroyed only when Ceph confirms that every replica of its data is stored elsewhere. If the replicas
//! cannot be placed anywhere until the replacement disk is added, it is sufficient that all data can be read without
//! the OSD.

use std::time::Duration;

use anyhow::{bail, ensure};
use formats::disk::Disk;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::{ceph, disks, services};

use super::daemon_state::{has_daemon, wait_for_status};
use super::osds::{self, Map, Osd};
use super::plan::Successor;
use super::step_log::StepLog;
use super::{Service, ceph_json, config_keys, last_lines, pveceph, reservation, run_ceph};

const LIST_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for an OSD to be reported as down. A stopped daemon notifies the monitors within seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Interval for polling data movement. Each poll takes three queries, and the data moves for minutes or hours.
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The OSDs and daemons to remove.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The name of this node.
    pub own: String,
    /// The IDs of the OSDs to remove.
    pub osds: Vec<u32>,
    /// The other daemons to remove.
    pub services: Vec<Service>,
    /// Whether and when the OSDs are replaced.
    pub successor: Successor,
    /// The disks that hold only these OSDs, which are wiped.
    pub disks: Vec<String>,
    /// Whether the data has been moved off the OSDs. Until then, they are only marked "out".
    #[serde(rename = "is_emptied")]
    pub is_drained: bool,
}

impl Request {
    /// Returns the requested OSDs that still exist. The reserved ID of a destroyed OSD counts only if no replacement
    /// OSD is going to reuse it.
    pub fn existing_osds<'m>(&self, map: &'m Map) -> Vec<&'m Osd> {
        let exists = |osd: &&Osd| !osd.is_destroyed || self.successor == Successor::None;
        self.osds.iter().filter_map(|id| map.osd(*id)).filter(exists).collect()
    }

    /// Returns the requested OSDs that may still hold data.
    fn osds_with_data<'m>(&self, map: &'m Map) -> Vec<&'m Osd> {
        self.existing_osds(map).into_iter().filter(|osd| !osd.is_destroyed).collect()
    }
}

/// Returns the requested daemons that still exist on this node.
pub fn existing_services(node: &Node, request: &Request) -> anyhow::Result<Vec<Service>> {
    let daemons = ceph::local_daemons(node)?;
    let is_local =
        |service: &Service| ceph::daemon_id(&daemons, service.short_name(), &request.own).is_some();
    Ok(request.services.iter().copied().filter(is_local).collect())
}

/// Returns the disks that the removal frees: data disks whose OSDs are all removed permanently, and database disks that
/// no remaining OSD uses. A freed database disk can be reused for the replacement OSD.
pub fn freed_disks(node: &Node, request: &Request) -> anyhow::Result<Vec<String>> {
    if request.osds.is_empty() {
        return Ok(Vec::new());
    }
    let all_disks = disks::list(node, &request.own, LIST_TIMEOUT)?;
    disks::ensure_unique_osd_ids(&all_disks)?;
    let databases = if all_disks.iter().any(|disk| disk.databases > 0) {
        osds::databases(node, &request.osds)?
    } else {
        Vec::new()
    };
    let is_freed = |disk: &&Disk| {
        if disk.osds.is_empty() {
            let freed_databases = databases.iter().filter(|devices| devices.contains(&disk.device)).count();
            disk.databases > 0 && freed_databases == disk.databases as usize
        } else {
            request.successor == Successor::None && disk.osds.iter().all(|id| request.osds.contains(id))
        }
    };
    Ok(all_disks.iter().filter(is_freed).map(|disk| disk.path.clone()).collect())
}

/// Returns the reasons why the OSDs cannot be removed, each prefixed with its check ID.
///
/// `progress` describes the data that still has to move. In a dry run, the replacement OSDs may not exist yet.
pub fn problems(map: &Map, request: &Request, progress: &RecoveryProgress, is_dry_run: bool) -> Vec<String> {
    let leaving = request.existing_osds(map);
    let mut problems = Vec::new();
    for osd in leaving.iter().filter(|osd| osd.host != request.own) {
        // See PVE/API2/Ceph/OSD.pm, `osd_belongs_to_node`.
        problems.push(format!(
            "[ceph-node] osd.{id} is under {} instead of {own} in the CRUSH map, so Proxmox VE cannot destroy it. If \
             its disk is in {own}, run \"ceph osd crush move osd.{id} host={own}\", which causes data movement",
            osd.host,
            id = osd.id,
            own = request.own
        ));
    }
    // An OSD that holds no data needs no free space elsewhere.
    let ids_with_data: Vec<u32> = request.osds_with_data(map).iter().map(|osd| osd.id).collect();
    if ids_with_data.is_empty() {
        return problems;
    }
    // With `norebalance`, Ceph still recreates missing replicas, such as those of an OSD that is down.
    let is_up = leaving.iter().any(|osd| osd.is_up);
    for flag in progress.blocking_flags.iter().filter(|flag| is_up || *flag != BLOCKING_FLAGS[0]) {
        problems.push(format!(
            "[ceph-flags] the {flag} flag prevents the data from moving: run \"ceph osd unset {flag}\" when the flag \
             is no longer needed"
        ));
    }
    let (unplaceable, shortage) =
        (map.placement_problems(&ids_with_data), map.capacity_shortage(&ids_with_data));
    let (check_id, reason, remedy) = match shortage {
        _ if !unplaceable.is_empty() => (
            "ceph-hosts",
            unplaceable.join("; "),
            "add OSDs on another node first, or reduce the size of the pool",
        ),
        Some(shortage) => ("ceph-space", shortage, "add disks first, or delete data"),
        None => return problems,
    };
    match request.successor {
        Successor::None => problems.push(format!("[{check_id}] {reason}: {remedy}")),
        // The replacement OSD exists but cannot hold the data: it is out, has another class, or is elsewhere in the
        // CRUSH map.
        Successor::Existing if check_id == "ceph-hosts" && !is_dry_run => problems.push(format!(
            "[{check_id}] the new OSD cannot take over the data of osd.{}, which was left unchanged ({reason}): \
             compare their device classes and CRUSH locations with \"ceph osd tree\"",
            ids_with_data[0]
        )),
        // Nothing is reported, because either the data is complete without the OSD or there is no remedy.
        Successor::Now | Successor::Existing => {}
        Successor::Later if leaving.iter().all(|osd| !osd.is_up) => {}
        Successor::Later => problems.push(format!(
            "[{check_id}] the OSD is still running, and its data cannot be moved elsewhere ({reason}). Add the new disk to \
             pve_ceph_osds first. If there is no free drive bay, run \"systemctl stop ceph-osd@{}\" on {}",
            ids_with_data[0], request.own
        )),
    }
    problems
}

/// Returns the data movement that must finish before the OSDs can be destroyed, or `None` if they can be destroyed now.
pub fn pending_recovery(
    node: &Node,
    map: &Map,
    request: &Request,
) -> anyhow::Result<Option<RecoveryProgress>> {
    let leaving = request.osds_with_data(map);
    if leaving.is_empty() {
        return Ok(None);
    }
    let id_args: Vec<String> = leaving.iter().map(|osd| osd.id.to_string()).collect();
    let ceph_confirms = |subcommand: &str, id_args: &[String]| {
        let args: Vec<&str> =
            ["osd", subcommand].into_iter().chain(id_args.iter().map(String::as_str)).collect();
        // The result is reported through the exit status (Ceph manual, "Removing OSDs").
        run_ceph(node, &args).is_ok()
    };
    if ceph_confirms("safe-to-destroy", &id_args) {
        return Ok(None);
    }
    let status = ceph_json(node, &["status"])?;
    let leaving_ids: Vec<u32> = leaving.iter().map(|osd| osd.id).collect();
    let running_ids: Vec<String> =
        leaving.iter().filter(|osd| osd.is_up).map(|osd| osd.id.to_string()).collect();
    let may_lack_replicas = match request.successor {
        Successor::None | Successor::Existing => false,
        Successor::Later => running_ids.is_empty(),
        Successor::Now => true,
    };
    if may_lack_replicas
        && (!map.placement_problems(&leaving_ids).is_empty() || map.capacity_shortage(&leaving_ids).is_some())
        && is_data_available(&status)
        && (running_ids.is_empty() || ceph_confirms("ok-to-stop", &running_ids))
    {
        return Ok(None);
    }
    Ok(Some(RecoveryProgress::from_status(&status)))
}

/// Returns whether all data can be read and written.
pub(super) fn is_data_available(status: &Value) -> bool {
    let pg_map = &status["pgmap"];
    let states = pg_map["pgs_by_state"].as_array().into_iter().flatten();
    // A placement group that no OSD serves is "stale", but it also keeps its last known state.
    let is_active = |state: &Value| {
        let state_flags: Vec<&str> = state["state_name"].as_str().unwrap_or_default().split('+').collect();
        state_flags.contains(&"active") && !state_flags.contains(&"stale")
    };
    states.into_iter().all(is_active) && pg_map["unfound_objects"].as_u64().unwrap_or(0) == 0
}

/// The progress of data movement in Ceph.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryProgress {
    /// The number of misplaced or degraded object replicas.
    pub objects: u64,
    /// The number of objects recovered per second.
    pub rate: u64,
    /// The flags that are set and prevent data from moving.
    pub blocking_flags: Vec<String>,
}

/// The flags that can prevent data from moving (PrimaryLogPG.cc, `start_recovery_ops`).
const BLOCKING_FLAGS: [&str; 3] = ["norebalance", "nobackfill", "norecover"];

impl RecoveryProgress {
    fn from_status(status: &Value) -> Self {
        let counter = |key: &str| status["pgmap"][key].as_u64().unwrap_or(0);
        // The message looks like "noout,norebalance flag(s) set".
        let flags =
            status["health"]["checks"]["OSDMAP_FLAGS"]["summary"]["message"].as_str().unwrap_or_default();
        let flags = flags.split([',', ' ']).filter(|flag| BLOCKING_FLAGS.contains(flag));
        Self {
            objects: counter("misplaced_objects") + counter("degraded_objects"),
            rate: counter("recovering_objects_per_sec"),
            blocking_flags: flags.map(str::to_owned).collect(),
        }
    }

    /// Describes the progress, with an estimate of the remaining time.
    pub fn summary(&self) -> String {
        match (self.objects, self.rate) {
            (0, _) => "Ceph has not updated its statistics yet".to_owned(),
            (objects, 0) => format!("{objects} object replicas left to move"),
            (objects, rate) => {
                let minutes = (objects / rate).div_ceil(60).max(1);
                format!("{objects} object replicas left to move at {rate} per second (about {minutes} min)")
            }
        }
    }
}

/// Waits for the data to move off the OSDs. At the deadline, returns the remaining work, or an error if no data has
/// moved at all.
pub fn wait_for_recovery(
    node: &Node,
    request: &Request,
    deadline: Deadline,
) -> anyhow::Result<Option<RecoveryProgress>> {
    let (mut initial_objects, mut last_progress, mut has_moved) = (None, RecoveryProgress::default(), false);
    let outcome = deadline.wait(node, "the data to move to other OSDs", RECOVERY_POLL_INTERVAL, || {
        let map = Map::query(node)?;
        Ok(match pending_recovery(node, &map, request)? {
            None => Progress::Done(()),
            Some(progress) => {
                has_moved |=
                    progress.rate > 0 || initial_objects.get_or_insert(progress.objects) != &progress.objects;
                last_progress = progress;
                Progress::Pending(last_progress.summary())
            }
        })
    });
    match outcome {
        Ok(()) => Ok(None),
        Err(error) if error.downcast_ref::<Expired>().is_none() => Err(error),
        Err(_) if has_moved => Ok(Some(last_progress)),
        Err(error) => Err(error.context(
            "Ceph is not moving any data: check \"ceph -s\" and \"ceph health detail\" for the cause",
        )),
    }
}

/// Runs one of the two phases of the removal. The first marks the OSDs out. The second, after their data has moved,
/// destroys the OSDs, wipes their disks and removes the daemons.
pub(super) fn execute(run: &mut Run<'_>, request: &Request) -> anyhow::Result<StepLog> {
    let mut log = StepLog::default();
    let map = Map::query(run.node)?;
    let leaving: Vec<u32> = request.existing_osds(&map).iter().map(|osd| osd.id).collect();
    if !request.is_drained {
        for id in leaving {
            log.step(run, format!("mark osd.{id} out"), |run| mark_out(run.node, id))?;
        }
        return Ok(log);
    }
    for id in leaving {
        log.step(run, format!("destroy osd.{id}"), |run| destroy_osd(run, request, id))?;
    }
    for path in &request.disks {
        log.step(run, format!("empty {path}"), |run| wipe_disk(run.node, request, path))?;
    }
    // Remove the monitor last, because it is needed to remove the other daemons.
    for kind in [Service::Mds, Service::Mgr, Service::Mon] {
        if existing_services(run.node, request)?.contains(&kind) {
            log.step(run, format!("remove the {} of {}", kind.display_name(), request.own), |run| {
                remove_daemon(run, request, kind)
            })?;
        }
    }
    Ok(log)
}

fn mark_out(node: &Node, id: u32) -> anyhow::Result<String> {
    run_ceph(node, &["osd", "out", &id.to_string()])?;
    let is_in = osds::list(node)?.iter().any(|osd| osd.id == id && osd.is_in);
    ensure!(!is_in, "osd.{id} is still marked in");
    Ok(String::new())
}

fn destroy_osd(run: &mut Run<'_>, request: &Request, id: u32) -> anyhow::Result<String> {
    let map = Map::query(run.node)?;
    let single_osd_request = Request { osds: vec![id], ..request.clone() };
    // Check again, because another disk may have failed since the last check.
    if let Some(progress) = pending_recovery(run.node, &map, &single_osd_request)? {
        bail!("the data of osd.{id} is not fully replicated on other OSDs: {}", progress.summary());
    }
    let keeps_id = matches!(request.successor, Successor::Later | Successor::Now);
    if !keeps_id {
        config_keys::mark_removed(run.node, &format!("osd.{id}"))?;
    }
    if map.osd(id).is_some_and(|osd| osd.is_destroyed) {
        run_ceph(run.node, &["osd", "purge", &id.to_string(), reservation::CONFIRM_FLAG])?;
        return Ok("released the ID that was reserved for a replacement disk".to_owned());
    }
    // `pveceph` refuses to destroy an OSD that is "in" or up.
    mark_out(run.node, id)?;
    stop_osd(run, id)?;
    // After three crashes, systemd refuses to start the unit for half an hour, even for a new OSD with the same ID.
    // Errors are ignored because the command fails for a unit that is not loaded, and such a unit has no failure count.
    let _ = services::systemctl(run.node, &["reset-failed", &format!("ceph-osd@{id}.service")], STOP_TIMEOUT);
    if let Some(osd) = map.osd(id).filter(|_| keeps_id) {
        reservation::record(run, osd)?;
    }
    let output = pveceph(run, &["osd", "destroy", &id.to_string(), "--cleanup", "1"])?;
    let exists = osds::list(run.node)?.iter().any(|osd| osd.id == id);
    ensure!(!exists, "osd.{id} still exists in Ceph: {}", last_lines(&output));
    reservation::restore(run)?;
    if request.successor == Successor::Existing {
        config_keys::unmark_replaced(run.node, id)?;
    }
    // `pveceph` can fail after removing the OSD, for example if the disk is no longer readable.
    Ok(if output.is_success() { String::new() } else { last_lines(&output) })
}

/// Stops an OSD and waits until the monitors report it as down.
pub(super) fn stop_osd(run: &Run<'_>, id: u32) -> anyhow::Result<()> {
    services::systemctl(run.node, &["stop", &format!("ceph-osd@{id}.service")], STOP_TIMEOUT)?;
    run.deadline.within(run.node, STOP_TIMEOUT).wait(
        run.node,
        &format!("osd.{id} to be down"),
        POLL_INTERVAL,
        || {
            let is_up = osds::list(run.node)?.iter().any(|osd| osd.id == id && osd.is_up);
            Ok(if is_up { Progress::Pending("the OSD is still up".to_owned()) } else { Progress::Done(()) })
        },
    )
}

/// Wipes the data that an OSD has left on its disk. This data has no signature and would prevent the disk from being
/// reused.
pub(super) fn wipe_disk(node: &Node, request: &Request, path: &str) -> anyhow::Result<String> {
    let all_disks = disks::list(node, &request.own, LIST_TIMEOUT)?;
    let Some(disk) = all_disks.iter().find(|disk| disk.path == path) else {
        return Ok("the disk is no longer present".to_owned());
    };
    ensure!(disk.osds.is_empty(), "{path} still holds osd.{}", disk.osds[0]);
    match &disk.problem {
        None => return Ok("the disk is already empty".to_owned()),
        Some(_) if disk.databases == 0 && disks::has_leftover_data(disk) => disks::clear(node, disk)?,
        // For example, the disk has other partitions besides the one for the database.
        Some(problem) => return Ok(format!("not wiped: {problem}")),
    }
    Ok("zeroed the first 200 MiB and the last MiB".to_owned())
}

fn remove_daemon(run: &Run<'_>, request: &Request, service: Service) -> anyhow::Result<String> {
    let (own_name, daemons) = (&request.own, ceph::local_daemons(run.node)?);
    let Some(id) = ceph::daemon_id(&daemons, service.short_name(), own_name) else {
        return Ok(String::new());
    };
    if service == Service::Mon {
        run_ceph(run.node, &["mon", "ok-to-rm", id])?;
    }
    let output = pveceph(run, &[service.short_name(), "destroy", id])?;
    let still_exists = ceph::local_daemons(run.node)?.contains(&format!("{}.{id}", service.short_name()));
    ensure!(!still_exists, "the daemon still exists: {}", last_lines(&output));
    let description = format!("Ceph to stop listing the {} of {own_name}", service.display_name());
    wait_for_status(run, &description, |status| !has_daemon(status, service, own_name))?;
    Ok(String::new())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn flags_that_block_data_movement_are_reported() {
        let flags = |text: &str| {
            RecoveryProgress::from_status(
                &json!({"health": {"checks": {"OSDMAP_FLAGS": {"summary": {"message": text}}}}}),
            )
            .blocking_flags
        };
        assert_eq!(flags("noout,norebalance,nobackfill flag(s) set"), ["norebalance", "nobackfill"]);
        assert!(
            flags("noout flag(s) set").is_empty()
                && RecoveryProgress::from_status(&json!({})).blocking_flags.is_empty()
        );
    }

    #[test]
    fn data_is_available_only_if_every_placement_group_is_active() {
        let status = |states: &[&str], unfound: u64| {
            let states: Vec<Value> =
                states.iter().map(|state| json!({"state_name": state, "count": 1})).collect();
            json!({"pgmap": {"pgs_by_state": states, "unfound_objects": unfound}})
        };
        assert!(is_data_available(&status(&["active+clean", "active+undersized+degraded"], 0)));
        assert!(!is_data_available(&status(&["active+clean", "stale+active+clean"], 0)));
        assert!(
            !is_data_available(&status(&["active+clean", "down"], 0))
                && !is_data_available(&status(&["inactive"], 0))
        );
        assert!(!is_data_available(&status(&["active+recovering"], 1)));
    }

    #[test]
    fn progress_includes_an_estimate_of_the_remaining_time() {
        let summary =
            |objects, rate| RecoveryProgress { objects, rate, ..RecoveryProgress::default() }.summary();
        assert_eq!(
            summary(90_000, 100),
            "90000 object replicas left to move at 100 per second (about 15 min)"
        );
        assert_eq!(summary(5, 100), "5 object replicas left to move at 100 per second (about 1 min)");
        assert_eq!(summary(5, 0), "5 object replicas left to move");
    }
}
