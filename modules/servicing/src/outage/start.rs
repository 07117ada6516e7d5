//! A node's part of the start: it waits for the cluster and for Ceph, and starts its guests. The last node that starts HA guests also
//! ends the outage, or releases a restored cluster. A guest that has not started stays on record for the next attempt.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::storages;
use host::paths::{OUTAGE, RUNTIME_DIR};
use host::{Deadline, FileMode, Node, Progress};
use operation::audit::Entry;
use operation::{Deferred, Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::guests::{self, Kind};
use tools::{ceph, names, pvesm, sdn, services};

use super::disks::STORAGES;
use super::hold::Hold;
use super::member::online;
use super::progress::Status;
use super::record::Outage;
use super::{TOOL_TIMEOUT, failback, resources, restored, starting};

/// The program's word for the start at a boot.
pub const COMMAND: &str = "__start";
/// Its name in journals.
pub const KIND: &str = "start";
pub(super) const AT_BOOT: Deferred = Deferred {
    unit: "sddc-pve-start",
    command: COMMAND,
    service_description: "Start the guests that ran before the shutdown",
    timer_description: "",
    unit_lines: "After=pve-cluster.service corosync.service\n",
    service_lines: "Type=exec\nRestartSec=10\n",
};
/// The unit and a module may come at the same moment.
const LOCK: &str = "/run/sddc-pve/start.lock";
/// The warnings of the unit's start, until a module has shown them.
const WARNINGS: &str = "/run/sddc-pve/start.warnings";
/// For missing members and OSDs, and again for storages: servers differ by minutes in how long they boot.
pub(super) const PATIENCE: Duration = Duration::from_secs(600);
/// For so long a guest is tried again, whose storage may come later than the nodes.
const TRYING: Duration = Duration::from_secs(3600);
const AGAIN: Duration = Duration::from_secs(60);
/// For all guests of a node, without their delays.
pub const WORK: Duration = Duration::from_secs(3 * 3600);
/// Each `ceph` starts Python, and takes the processor from the daemons that are awaited.
const LOOK: Duration = Duration::from_secs(3);

/// The start of one node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// How long to wait for the guests' storages.
    pub patience: Duration,
    /// No further attempt follows by itself, so HA is not kept waiting any longer.
    pub is_last: bool,
}

/// What a start is about.
pub fn target(own: &str) -> String {
    format!("the guests of {own}")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = KIND;
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let node = run.node;
        let hold = Hold::load(node)?.unwrap_or_default();
        run.step("prepare the node", |run| self.prepare(run).map(|()| ((), String::new())))?;
        let for_storages = Deadline::after(node, self.patience);
        let mut failures = starting::start_all(run, &self.own, &hold.guests, self.patience)?;
        let left = Vec::from_iter(failures.iter().map(|(guest, _)| guest.clone()));
        let mut is_held = hold.awaits_user;
        if !is_held {
            let unready = starting::await_ha_guests(node, &self.own, for_storages)?;
            is_held = !unready.is_empty() && !self.is_last;
            failures.extend(unready);
        }
        run.step("release the node", |run| {
            for (guest, _) in failures.iter().filter(|_| self.is_last) {
                if resources::keep_off(node, guest)? {
                    run.warn(format!(
                        "the HA resource {} has the state stopped now, until you start it",
                        guest.kind.sid(guest.vmid)
                    ));
                }
            }
            match is_held {
                true => Hold { guests: left.clone(), ..hold.clone() }.save(node),
                false => Hold::release(node, left.clone()),
            }?;
            if !is_held && let Err(error) = failback::release(node, &self.own) {
                run.warn(format!(
                    "failback to {} stays off, because {error:#}: correct that, and run sddc.pve.start",
                    self.own
                ));
            }
            Ok(((), String::new()))
        })?;
        let released = run.step("release the cluster", |run| {
            self.release_cluster(run).map(|waiting| (waiting, String::new()))
        });
        if !failures.is_empty() {
            let reasons = Vec::from_iter(
                failures.iter().map(|(guest, why)| format!("{} is not running: {why}", guest.title())),
            );
            released
                .unwrap_or_else(|error| Some(format!("{error:#}")))
                .into_iter()
                .for_each(|note| run.warn(note));
            bail!(
                "{}. Remove the cause and run sddc.pve.start again, or leave them off: pve_start_skip={}",
                reasons.join("; "),
                Vec::from_iter(failures.iter().map(|(guest, _)| guest.vmid.to_string())).join(",")
            );
        }
        let waiting = released?;
        AT_BOOT.clear(node)?;
        Ok(
            json!({ "started": Vec::from_iter(hold.guests.iter().map(|guest| guest.vmid)), "waiting": waiting }),
        )
    }
}

impl Request {
    fn prepare(&self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let node = run.node;
        // A shutdown that was given up may have stopped it.
        services::systemctl(node, &["start", "--no-block", "pvestatd"], TOOL_TIMEOUT)?;
        observe::wait_until_writable(node, run.deadline.within(node, PATIENCE))?;
        Outage::note_start(node, &self.own, run.deadline)?;
        // Guests that need no VNet start all the same.
        if let Err(error) = sdn::is_outdated(node).and_then(|is_outdated| Ok(is_outdated && sdn::load(node)?))
        {
            run.warn(format!("{error:#}"));
        }
        starting::remove_backup_locks(run, &self.own)
    }

    /// Ends an outage and releases a restored cluster, unless HA would then give up guests that can't start yet. Returns what is left
    /// to other members. Each of them gets here after it has released itself, so the last one finds nothing to wait for.
    fn release_cluster(&self, run: &mut Run<'_>) -> anyhow::Result<Option<String>> {
        let node = run.node;
        let (is_outage, is_restored) = (node.pmxcfs().exists(OUTAGE)?, restored::is_held(node)?);
        if !is_outage && !is_restored {
            return Ok(None);
        }
        let (of_ha, members) = (resources::in_state(node, |state| state == "started")?, online(node)?);
        let (mut unstarted, mut unasked, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        for name in members.iter().filter(|_| is_restored || !of_ha.is_empty()) {
            match if *name == self.own {
                Status::own(node, 0)
            } else {
                Status::of(node, name, Duration::ZERO)
            } {
                Ok(status) if status.guests.iter().any(|vmid| of_ha.contains(vmid)) => {
                    unstarted.push(name.as_str())
                }
                Ok(status) => unasked.extend(status.awaits_user.then_some(name.as_str())),
                Err(error) => {
                    unknown.push(format!("{name} does not report whether its guests have started: {error:#}"))
                }
            }
        }
        let what = if is_restored { "HA and the scheduled jobs stay held back" } else { "HA stays disarmed" };
        if !unstarted.is_empty() {
            return Ok(Some(format!(
                "{what} until the HA guests of {} run or are skipped",
                unstarted.join(", ")
            )));
        }
        // HA would recover the guests of an offline member without a check of their disks.
        let listed = observe::shared_conf(node)?.unwrap_or_default().nodes();
        unasked.extend(
            listed
                .iter()
                .map(|listed| listed.name.as_str())
                .filter(|name| !members.iter().any(|member| member == name)),
        );
        if !self.is_last {
            if is_outage {
                unknown.extend(missing_storage(node, &self.own, &members, &of_ha)?);
            }
            ensure!(
                unknown.is_empty(),
                "{what}, because {}. Remove the cause and run sddc.pve.start again",
                unknown.join("; ")
            );
        }
        if is_outage {
            if let Some(why) = unavailable(node) {
                bail!("{why}: run sddc.pve.start again when \"ceph -s\" shows them active");
            }
            Outage::end(node, run.deadline)?;
        }
        match (is_restored, unasked.is_empty()) {
            (true, false) => {
                Ok(Some(format!("{what} until sddc.pve.start has run on {}", unasked.join(", "))))
            }
            (true, true) => restored::release(node).map(|()| None),
            (false, _) => Ok(None),
        }
    }
}

/// HA recovers the guests of offline members as soon as it is armed. Returns why their shared storage is not ready for that.
fn missing_storage(
    node: &Node,
    own: &str,
    online: &[String],
    of_ha: &BTreeSet<u32>,
) -> anyhow::Result<Vec<String>> {
    let (conf, mut needed) = (observe::shared_conf(node)?.unwrap_or_default(), BTreeSet::new());
    for (name, all) in observe::all_guests(node)?
        .iter()
        .filter(|(name, _)| !online.contains(name) && conf.node(name).is_some())
    {
        for guest in all.iter().filter(|guest| of_ha.contains(&guest.vmid)) {
            needed.extend(guests::config(node, name, Kind::from_vmlist(&guest.kind), guest.vmid)?.storages);
        }
    }
    let shared = storages::shared(&observe::storage_list(node)?, own);
    needed.retain(|storage| shared.contains(storage));
    if !needed.is_empty() {
        let active = pvesm::active(node, STORAGES)?;
        needed.retain(|storage| !active.contains_key(storage));
    }
    Ok(needed
        .iter()
        .map(|storage| format!("storage {storage}, which HA guests of an offline node need, is not active"))
        .collect())
}

/// Whether this node has anything to start or to release. What is held after a new installation counts only if the user asks.
pub fn is_due(node: &Node, is_asked: bool) -> anyhow::Result<bool> {
    let is_held = Hold::load(node)?.is_some_and(|hold| is_asked || !hold.awaits_user);
    let is_left = || {
        anyhow::Ok(restored::is_held(node)? || !failback::held_for(node, &names::own_name(node)?)?.is_empty())
    };
    Ok(is_held
        || AT_BOOT.is_scheduled(node)
        || node.exists(OUTAGE)
        || is_asked && node.is_pmxcfs_mounted() && is_left()?)
}

/// Waits until this node has quorum and has booted.
pub fn await_node(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "this node to be ready for guests", LOOK, || {
        Ok(not_ready(node)?.map_or(Progress::Done(()), |why| Progress::Pending(why.to_owned())))
    })
}

/// Waits for the members and OSDs that were there before the shutdown. Returns what is still missing at the deadline.
pub fn await_cluster(node: &Node, deadline: Deadline) -> anyhow::Result<Vec<String>> {
    deadline.wait(node, "the cluster", LOOK, || {
        let missing = missing(node)?;
        let is_over = missing.is_empty() || deadline.is_expired(node);
        Ok(if is_over { Progress::Done(missing) } else { Progress::Pending(missing.join("; ")) })
    })
}

/// The warnings of a start that the unit has finished, once. The caller holds the [`lock`].
pub fn take_warnings(node: &Node) -> anyhow::Result<Vec<String>> {
    let warnings = node.read(WARNINGS)?.unwrap_or_default().lines().map(str::to_owned).collect();
    node.remove(WARNINGS).map(|_| warnings)
}

/// Whether the unit is starting this node's guests.
pub fn is_unit_running(node: &Node) -> anyhow::Result<bool> {
    Ok(services::query(node, &[AT_BOOT.unit], TOOL_TIMEOUT)?[AT_BOOT.unit].is_active())
}

/// Lets the unit start the guests, if it is installed.
pub fn start_unit(node: &Node) -> anyhow::Result<()> {
    if AT_BOOT.is_scheduled(node) { AT_BOOT.start(node) } else { Ok(()) }
}

/// Lets one at a time start this node's guests.
pub fn lock(node: &Node) -> anyhow::Result<host::Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock(LOCK, Deadline::after(node, WORK))
}

/// The same without a wait; `None` while an attempt is running.
pub fn try_lock(node: &Node) -> anyhow::Result<Option<host::Lock>> {
    node.create_private_dir(RUNTIME_DIR)?;
    match node.lock(LOCK, Deadline::after(node, Duration::ZERO)) {
        Err(error) if error.is::<host::deadline::Expired>() => Ok(None),
        lock => lock.map(Some),
    }
}

/// What the unit runs. It fails, and is started again, as long as there is no quorum.
pub fn at_boot(node: &Node) -> anyhow::Result<String> {
    await_node(node, Deadline::after(node, PATIENCE))?;
    let mut lines = await_cluster(node, Deadline::after(node, PATIENCE))?;
    let cluster_name =
        observe::shared_conf(node)?.unwrap_or_default().cluster_name().unwrap_or_default().to_owned();
    let (own, for_storages, trying) =
        (names::own_name(node)?, Deadline::after(node, PATIENCE), Deadline::after(node, TRYING));
    // Its own deadline leaves room for the last attempt.
    let end = Deadline::after(node, TRYING + 2 * WORK).wait(node, "the guests to start", AGAIN, || {
        let _lock = lock(node)?;
        let (patience, is_last) = (for_storages.remaining(node), trying.is_expired(node));
        let request = Request { cluster_name: cluster_name.clone(), own: own.clone(), patience, is_last };
        let attempt = operation::recover_previous(node, KIND, &request.target(), WORK, false).and_then(|_| {
            Ok(if is_due(node, false)? {
                operation::perform(node, request, WORK)?.warnings
            } else {
                Vec::new()
            })
        });
        Ok(match attempt {
            Ok(warnings) => {
                node.write(WARNINGS, warnings.join("\n").as_bytes(), FileMode::Private)?;
                Progress::Done([warnings, vec!["the guests are started".to_owned()]].concat())
            }
            Err(error) if is_last => {
                let warnings =
                    error.downcast_ref::<operation::Failed>().map(|failed| failed.journal.warnings.clone());
                Progress::Done([warnings.unwrap_or_default(), vec![format!("{error:#}")]].concat())
            }
            Err(error) => Progress::Pending(format!("{error:#}")),
        })
    });
    // A guest that nobody has missed by now must not start at some later boot.
    AT_BOOT.clear(node)?;
    lines.extend(end.unwrap_or_else(|error| vec![format!("{error:#}")]));
    Ok(lines.join("; "))
}

/// Until pve-guests.service has had its turn in this boot, releasing the node would let it start all guests with `onboot`.
fn not_ready(node: &Node) -> anyhow::Result<Option<&'static str>> {
    let is_alone = node.is_pmxcfs_mounted() && observe::shared_conf(node)?.is_none();
    if !is_alone && !observe::is_pmxcfs_quorate(node)? {
        return Ok(Some("there is no quorum"));
    }
    let unit = &services::query(node, &["pve-guests"], TOOL_TIMEOUT)?["pve-guests"];
    let is_to_come = unit.is_enabled() && !["active", "failed"].contains(&unit.active.as_str());
    Ok(is_to_come.then_some("the node is still booting"))
}

fn missing(node: &Node) -> anyhow::Result<Vec<String>> {
    let Some(hold) = Hold::load(node)? else { return Ok(Vec::new()) };
    let up = online(node)?;
    let mut missing = Vec::from_iter(
        hold.members.iter().filter(|name| !up.contains(name)).map(|name| format!("{name} is not online")),
    );
    if hold.osds > 0 {
        missing.extend(match ceph::osds_up(node) {
            Ok(up) if up < hold.osds => Some(format!("{up} of {} OSDs are up", hold.osds)),
            Ok(_) => unavailable(node),
            Err(error) => Some(format!("{error:#}")),
        });
    }
    Ok(missing)
}

/// Why some data of the Ceph that was shut down can't be read.
fn unavailable(node: &Node) -> Option<String> {
    let look = || {
        let has_ceph = Outage::load(node)?.is_some_and(|outage| outage.is_noout)
            || Hold::load(node)?.is_some_and(|hold| hold.osds > 0);
        if has_ceph { ceph::unavailable_reason(node) } else { Ok(None) }
    };
    look().unwrap_or_else(|error| Some(format!("{error:#}")))
}
