//! One node's part in starting the cluster: it waits for the other members and for Ceph, and then starts its guests.
//! The last node to start its HA guests also ends the outage or releases a restored cluster. A guest that fails to
//! start stays on record for the next attempt.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use host::paths::{OUTAGE, RUNTIME_DIR};
use host::{Deadline, FileMode, Node, Progress};
use operation::audit::Entry;
use operation::hold::{self, Hold};
use operation::{Deferred, Operation, Run};
use serde::{Deserialize, Serialize};
use tools::guests::{self, Kind};
use tools::{ceph, names, pvesm, sdn, services};

use super::disks::STORAGE_STATUS_TIMEOUT;
use super::member::online;
use super::progress::Status;
use super::record::Outage;
use super::{TOOL_TIMEOUT, failback, resources, restored, starting};
use crate::boot;

/// The subcommand of the `pve` binary that starts the guests at boot.
pub const COMMAND: &str = "__start";
/// The operation kind of a start, as recorded in journals.
pub const KIND: &str = "start";
pub(super) const AT_BOOT: Deferred = Deferred {
    unit: "sddc-pve-start",
    command: COMMAND,
    service_description: "Start the guests that ran before the shutdown",
    timer_description: "",
    unit_lines: "After=pve-cluster.service corosync.service\n",
    service_lines: "Type=exec\nRestartSec=10\n",
};
/// Lock file that serialises starts. The boot unit and a module may run at the same time.
const LOCK: &str = "/run/sddc-pve/start.lock";
/// File that stores the boot unit's warnings until a module has shown them.
const WARNINGS_FILE: &str = "/run/sddc-pve/start.warnings";
/// How long to wait for missing members and OSDs, and then again for storages. Boot times differ by minutes between
/// servers.
pub(super) const BOOT_TIMEOUT: Duration = Duration::from_mins(10);
/// How long a failed guest start is retried. A guest's storage may come up later than the nodes.
const RETRY_PERIOD: Duration = Duration::from_hours(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout for starting all guests of a node, not counting their startup delays.
pub const START_TIMEOUT: Duration = Duration::from_hours(3);
/// The poll interval. It is long because each `ceph` call starts Python and takes CPU time from the daemons being
/// waited for.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// A request to start one node's guests.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// How long to wait for the guests' storages.
    #[serde(rename = "patience")]
    pub storage_timeout: Duration,
    /// Whether this is the last automatic attempt, in which case HA no longer waits for guests that fail.
    #[serde(rename = "is_last")]
    pub is_last_attempt: bool,
}

/// Returns the target of a start, as recorded in its journal.
pub fn target(own_name: &str) -> String {
    format!("the guests of {own_name}")
}

/// The result of a start.
#[derive(Debug, Deserialize, Serialize)]
pub struct Started {
    /// The IDs of the guests that were started.
    pub started: Vec<u32>,
    /// What the release of the cluster still waits for.
    pub waiting: Option<String>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Started;

    const KIND: &'static str = KIND;
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Started> {
        let node = run.node;
        let hold = Hold::load(node)?.unwrap_or_default();
        run.step("prepare the node", |run| self.prepare(run).map(|()| ((), String::new())))?;
        let storage_deadline = Deadline::after(node, self.storage_timeout);
        let mut failures = starting::start_all(run, &self.own, &hold.guests, self.storage_timeout)?;
        let failed_guests: Vec<_> = failures.iter().map(|(guest, _)| guest.clone()).collect();
        let mut is_held = hold.awaits_user;
        if !is_held {
            let unready = starting::await_ha_guests(node, &self.own, storage_deadline)?;
            is_held = !unready.is_empty() && !self.is_last_attempt;
            failures.extend(unready);
        }
        run.step("release the node", |run| {
            for (guest, _) in failures.iter().filter(|_| self.is_last_attempt) {
                if resources::keep_stopped(node, guest)? {
                    run.warn(format!(
                        "the HA resource {} is now in the state \"stopped\" until you start it",
                        guest.kind.sid(guest.vmid)
                    ));
                }
            }
            if is_held {
                Hold { guests: failed_guests.clone(), ..hold.clone() }.save(node)
            } else {
                Hold::release(node, failed_guests.clone())
            }?;
            if !is_held && let Err(error) = failback::release(node, &self.own) {
                run.warn(format!(
                    "failback to {} stays disabled because {error:#}: correct this and run sddc.pve.start",
                    self.own
                ));
            }
            Ok(((), String::new()))
        })?;
        let release_result = run.step("release the cluster", |run| {
            self.release_cluster(run).map(|waiting| (waiting, String::new()))
        });
        if !failures.is_empty() {
            let reasons: Vec<_> = failures
                .iter()
                .map(|(guest, reason)| format!("{} is not running: {reason}", guest.display_name()))
                .collect();
            release_result
                .unwrap_or_else(|error| Some(format!("{error:#}")))
                .into_iter()
                .for_each(|note| run.warn(note));
            bail!(
                "{}. Fix the cause and run sddc.pve.start again, or skip these guests with pve_start_skip={}",
                reasons.join("; "),
                failures.iter().map(|(guest, _)| guest.vmid.to_string()).collect::<Vec<_>>().join(",")
            );
        }
        let waiting = release_result?;
        AT_BOOT.clear(node)?;
        Ok(Started { started: hold.guests.iter().map(|guest| guest.vmid).collect(), waiting })
    }
}

impl Request {
    fn prepare(&self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let node = run.node;
        // An aborted shutdown may have stopped pvestatd.
        if services::query(node, &["pvestatd"], TOOL_TIMEOUT)?["pvestatd"].is_enabled() {
            services::systemctl(node, &["start", "--no-block", "pvestatd"], TOOL_TIMEOUT)?;
        }
        observe::wait_until_writable(node, run.deadline.within(node, BOOT_TIMEOUT))?;
        Outage::record_start(node, &self.own, run.deadline)?;
        // A failure is only a warning, because guests that do not use a VNet can still start.
        if let Err(error) = sdn::is_outdated(node).and_then(|is_outdated| Ok(is_outdated && sdn::load(node)?))
        {
            run.warn(format!("{error:#}"));
        }
        starting::remove_backup_locks(run, &self.own)
    }

    /// Ends an outage and releases a restored cluster, unless HA would then give up on guests that cannot start yet.
    /// Returns a note if the release is left to other members. Each member calls this after releasing itself, so the
    /// last one has nothing to wait for.
    fn release_cluster(&self, run: &mut Run<'_>) -> anyhow::Result<Option<String>> {
        let node = run.node;
        let (is_outage, is_restored) = (node.pmxcfs().exists(OUTAGE)?, restored::is_held(node)?);
        if !is_outage && !is_restored {
            return Ok(None);
        }
        let (ha_guests, members) =
            (resources::guests_in_state(node, |state| state == "started")?, online(node)?);
        let (mut unstarted, mut awaiting_user, mut problems) = (Vec::new(), Vec::new(), Vec::new());
        for name in members.iter().filter(|_| is_restored || !ha_guests.is_empty()) {
            match if *name == self.own {
                Status::local(node, 0)
            } else {
                Status::query(node, name, Duration::ZERO)
            } {
                Ok(status) if status.guests.iter().any(|vmid| ha_guests.contains(vmid)) => {
                    unstarted.push(name.as_str())
                }
                Ok(status) => awaiting_user.extend(status.awaits_user.then_some(name.as_str())),
                Err(error) => {
                    problems.push(format!("{name} did not report whether its guests have started: {error:#}"))
                }
            }
        }
        let held_back =
            if is_restored { "HA and the scheduled jobs stay held back" } else { "HA stays disarmed" };
        if !unstarted.is_empty() {
            return Ok(Some(format!(
                "{held_back} until the HA guests on {} are running or have been skipped",
                unstarted.join(", ")
            )));
        }
        // HA would recover the guests of an offline member without checking their disks.
        let configured = observe::shared_conf(node)?.unwrap_or_default().nodes();
        awaiting_user.extend(
            configured
                .iter()
                .map(|conf_node| conf_node.name.as_str())
                .filter(|name| !members.iter().any(|member| member == name)),
        );
        if !self.is_last_attempt {
            if is_outage {
                problems.extend(missing_storage(node, &self.own, &members, &ha_guests)?);
            }
            ensure!(
                problems.is_empty(),
                "{held_back} because {}. Fix the cause and run sddc.pve.start again",
                problems.join("; ")
            );
        }
        if is_outage {
            if let Some(reason) = unavailable_ceph_data(node) {
                bail!(
                    "{reason}: run sddc.pve.start again when \"ceph -s\" shows all placement groups as active"
                );
            }
            Outage::end(node, run.deadline)?;
        }
        match (is_restored, awaiting_user.is_empty()) {
            (true, false) => {
                Ok(Some(format!("{held_back} until sddc.pve.start has run on {}", awaiting_user.join(", "))))
            }
            (true, true) => restored::release(node).map(|()| None),
            (false, _) => Ok(None),
        }
    }
}

/// Returns a message for each inactive shared storage that the HA guests of offline members need. HA recovers these
/// guests as soon as it is armed.
fn missing_storage(
    node: &Node,
    own_name: &str,
    online: &[String],
    ha_guests: &BTreeSet<u32>,
) -> anyhow::Result<Vec<String>> {
    let (conf, mut needed) = (observe::shared_conf(node)?.unwrap_or_default(), BTreeSet::new());
    for (name, node_guests) in observe::all_guests(node)?
        .iter()
        .filter(|(name, _)| !online.contains(name) && conf.node(name).is_some())
    {
        for guest in node_guests.iter().filter(|guest| ha_guests.contains(&guest.vmid)) {
            needed.extend(guests::config(node, name, Kind::from_vmlist(&guest.kind), guest.vmid)?.storages);
        }
    }
    let shared = observe::storage_list(node)?.shared(own_name);
    needed.retain(|storage| shared.contains(storage));
    if !needed.is_empty() {
        let active = pvesm::active(node, STORAGE_STATUS_TIMEOUT)?;
        needed.retain(|storage| !active.contains_key(storage));
    }
    Ok(needed
        .iter()
        .map(|storage| format!("storage {storage}, which HA guests of an offline node need, is not active"))
        .collect())
}

/// Returns whether this node has anything to start or release. A hold after a reinstallation counts only if the user
/// requested the start.
pub fn is_due(node: &Node, is_requested: bool) -> anyhow::Result<bool> {
    let is_held = Hold::load(node)?.is_some_and(|hold| is_requested || !hold.awaits_user);
    let has_leftovers = || {
        anyhow::Ok(restored::is_held(node)? || !failback::held_for(node, &names::own_name(node)?)?.is_empty())
    };
    Ok(is_held
        || AT_BOOT.is_scheduled(node)
        || node.exists(OUTAGE)
        || is_requested && hold::has_stopped_scheduler(node)
        || is_requested && node.is_pmxcfs_mounted() && has_leftovers()?)
}

/// Waits for the members and OSDs that were up before the shutdown. Returns whatever is still missing at the deadline.
pub fn await_cluster(node: &Node, deadline: Deadline) -> anyhow::Result<Vec<String>> {
    deadline.wait(node, "the cluster", POLL_INTERVAL, || {
        let missing = missing_members_and_osds(node)?;
        let is_done = missing.is_empty() || deadline.is_expired(node);
        Ok(if is_done { Progress::Done(missing) } else { Progress::Pending(missing.join("; ")) })
    })
}

/// Returns and deletes the warnings that the boot unit recorded while it started the guests. The caller must hold the
/// [`lock`].
pub fn take_warnings(node: &Node) -> anyhow::Result<Vec<String>> {
    let warnings = node.read(WARNINGS_FILE)?.unwrap_or_default().lines().map(str::to_owned).collect();
    node.remove(WARNINGS_FILE).map(|_| warnings)
}

/// Returns whether the boot unit is starting this node's guests.
pub fn is_unit_running(node: &Node) -> anyhow::Result<bool> {
    Ok(services::query(node, &[AT_BOOT.unit], TOOL_TIMEOUT)?[AT_BOOT.unit].is_active())
}

/// Starts the boot unit, if it is installed, so that it starts the guests.
pub fn start_unit(node: &Node) -> anyhow::Result<()> {
    if AT_BOOT.is_scheduled(node) { AT_BOOT.start(node) } else { Ok(()) }
}

/// Takes the lock that lets only one process at a time start this node's guests.
pub fn lock(node: &Node) -> anyhow::Result<host::Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock(LOCK, Deadline::after(node, START_TIMEOUT))
}

/// Takes the same lock without waiting. Returns `None` while an attempt is in progress.
pub fn try_lock(node: &Node) -> anyhow::Result<Option<host::Lock>> {
    node.create_private_dir(RUNTIME_DIR)?;
    match node.lock(LOCK, Deadline::after(node, Duration::ZERO)) {
        Err(error) if error.is::<host::deadline::Expired>() => Ok(None),
        lock => lock.map(Some),
    }
}

/// The entry point of the boot unit. It fails as long as there is no quorum, and systemd then restarts it.
pub fn at_boot(node: &Node) -> anyhow::Result<String> {
    boot::await_node(node, Deadline::after(node, BOOT_TIMEOUT))?;
    let mut lines = await_cluster(node, Deadline::after(node, BOOT_TIMEOUT))?;
    let cluster_name =
        observe::shared_conf(node)?.unwrap_or_default().cluster_name().unwrap_or_default().to_owned();
    let (own_name, storage_deadline, retry_deadline) =
        (names::own_name(node)?, Deadline::after(node, BOOT_TIMEOUT), Deadline::after(node, RETRY_PERIOD));
    // The deadline of this wait is later than the end of the retries, to leave time for the last attempt.
    let result = Deadline::after(node, RETRY_PERIOD + 2 * START_TIMEOUT).wait(
        node,
        "the guests to start",
        RETRY_INTERVAL,
        || {
            let _lock = lock(node)?;
            let (storage_timeout, is_last_attempt) =
                (storage_deadline.remaining(node), retry_deadline.is_expired(node));
            let request = Request {
                cluster_name: cluster_name.clone(),
                own: own_name.clone(),
                storage_timeout,
                is_last_attempt,
            };
            let attempt = operation::recover_previous(node, KIND, &request.target(), START_TIMEOUT, false)
                .and_then(|_| {
                    Ok(if is_due(node, false)? {
                        operation::perform(node, request, START_TIMEOUT)?.warnings
                    } else {
                        Vec::new()
                    })
                });
            Ok(match attempt {
                Ok(warnings) => {
                    node.write(WARNINGS_FILE, warnings.join("\n").as_bytes(), FileMode::Private)?;
                    Progress::Done([warnings, vec!["the guests have been started".to_owned()]].concat())
                }
                Err(error) if is_last_attempt => {
                    let warnings = error
                        .downcast_ref::<operation::Failed>()
                        .map(|failed| failed.journal.warnings.clone());
                    Progress::Done([warnings.unwrap_or_default(), vec![format!("{error:#}")]].concat())
                }
                Err(error) => Progress::Pending(format!("{error:#}")),
            })
        },
    );
    // If a guest has not been started by now, it must not start unexpectedly at some later boot.
    AT_BOOT.clear(node)?;
    lines.extend(result.unwrap_or_else(|error| vec![format!("{error:#}")]));
    Ok(lines.join("; "))
}

fn missing_members_and_osds(node: &Node) -> anyhow::Result<Vec<String>> {
    let Some(hold) = Hold::load(node)? else { return Ok(Vec::new()) };
    let online_members = online(node)?;
    let mut missing: Vec<_> = hold
        .members
        .iter()
        .filter(|name| !online_members.contains(name))
        .map(|name| format!("{name} is not online"))
        .collect();
    if hold.osds > 0 {
        missing.extend(match ceph::osds_up(node) {
            Ok(osds_up) if osds_up < hold.osds => {
                Some(format!("only {osds_up} of {} OSDs are up", hold.osds))
            }
            Ok(_) => unavailable_ceph_data(node),
            Err(error) => Some(format!("{error:#}")),
        });
    }
    Ok(missing)
}

/// If the shutdown included Ceph, returns the reason why some of its data is still unavailable.
fn unavailable_ceph_data(node: &Node) -> Option<String> {
    let query = || {
        let has_ceph = Outage::load(node)?.is_some_and(|outage| outage.has_set_noout)
            || Hold::load(node)?.is_some_and(|hold| hold.osds > 0);
        if has_ceph { ceph::unavailable_reason(node) } else { Ok(None) }
    };
    query().unwrap_or_else(|error| Some(format!("{error:#}")))
}
