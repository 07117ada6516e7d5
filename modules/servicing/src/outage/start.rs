//! A node's part of the start: it waits for the cluster and for Ceph, starts its guests, and gives the cluster its flags and high
//! availability back unless another node has. What has not started stays on record for the next try.

use std::time::Duration;

use anyhow::{bail, ensure};
use host::paths::{HELD_HA, OUTAGE, RUNTIME_DIR};
use host::{Deadline, Node, Progress};
use operation::audit::Entry;
use operation::{Deferred, Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::guests::{self, Kind};
use tools::{ceph, names, services};

use super::hold::Hold;
use super::member::online;
use super::record::{Outage, release_ha};
use super::{TOOL_TIMEOUT, disks};
use crate::maintenance::{Stopped, split_by_ha, start_all};

/// The program's word for the start at a boot.
pub const COMMAND: &str = "__start";
/// Its name in journals.
pub const KIND: &str = "start";
pub(super) const AT_BOOT: Deferred = Deferred {
    unit: "sddc-pve-start",
    command: COMMAND,
    does: "Start the guests that ran before the shutdown",
    ends: "",
    order: "After=pve-cluster.service corosync.service\n",
    service: "Type=exec\nRestartSec=10\n",
};
/// The unit and a module may come at the same moment.
const LOCK: &str = "/run/sddc-pve/start.lock";
/// For members and OSDs that are missing: servers differ by minutes in how long they boot.
const PATIENCE: Duration = Duration::from_secs(600);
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
    /// The user has asked for it, so what waits for the user starts too.
    pub is_asked: bool,
    /// Guests that stay off.
    pub skip: Vec<u32>,
}

/// What a start is about.
pub fn target(own: &str) -> String {
    format!("the guests of {own}")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = KIND;
    const GOES_ON_AFTER_A_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let node = run.node;
        let hold = Hold::load(node)?.unwrap_or_default();
        let wanted = run.step("choose the guests", |run| {
            // A shutdown that was given up may have stopped it.
            services::systemctl(node, &["start", "--no-block", "pvestatd"], TOOL_TIMEOUT)?;
            observe::wait_until_writable(node, run.deadline.within(node, PATIENCE))?;
            Outage::note_start(node, &self.own, run.deadline)?;
            let (wanted, lost) = self.choose(node)?;
            lost.into_iter().for_each(|line| run.warn(line));
            Ok((wanted, String::new()))
        })?;
        let failed = start_all(run, &self.own, &wanted)?;
        let left = Vec::from_iter(failed.iter().map(|(guest, _)| guest.clone()));
        run.step("release the node", |_| {
            match hold.awaits_user && !self.is_asked {
                true => Hold { guests: left.clone(), ..hold.clone() }.save(node),
                false => Hold::release(node, left.clone()),
            }
            .map(|()| ((), String::new()))
        })?;
        if node.pmxcfs().exists(OUTAGE)? {
            run.step("arm high availability, and clear Ceph's flag", |run| {
                // High availability would give up the guests that can't start.
                if let Some(why) = unavailable(node) {
                    bail!("{why}: run sddc.pve.start again when \"ceph -s\" shows them active");
                }
                Outage::end(node, run.deadline).map(|()| ((), String::new()))
            })?;
        }
        if self.is_asked && node.pmxcfs().exists(HELD_HA)? {
            run.step("give high availability its guests", |run| {
                release_ha(node, run.deadline).map(|()| ((), String::new()))
            })?;
        }
        let reasons = Vec::from_iter(failed.iter().map(|(guest, why)| format!("{}: {why}", guest.title())));
        ensure!(
            failed.is_empty(),
            "{}. Remove the cause and run sddc.pve.start again, or leave them off: pve_start_skip={}",
            reasons.join("; "),
            Vec::from_iter(left.iter().map(|guest| guest.vmid.to_string())).join(",")
        );
        AT_BOOT.clear(node)?;
        Ok(json!({ "started": Vec::from_iter(wanted.iter().map(|guest| guest.vmid)) }))
    }
}

impl Request {
    /// Whether there is anything to do.
    pub fn is_due(&self, node: &Node) -> anyhow::Result<bool> {
        let is_held = Hold::load(node)?.is_some_and(|hold| self.is_asked || !hold.awaits_user);
        Ok(is_held || AT_BOOT.is_due(node) || node.exists(OUTAGE) || self.is_asked && node.exists(HELD_HA))
    }

    /// The guests to start, and a line for each that has lost a disk.
    pub fn choose(&self, node: &Node) -> anyhow::Result<(Vec<Stopped>, Vec<String>)> {
        let hold = Hold::load(node)?.unwrap_or_default();
        let (mut wanted, mut notes) = (hold.guests, Vec::new());
        if hold.awaits_user && self.is_asked {
            let here = observe::all_guests(node)?.remove(&self.own).unwrap_or_default();
            let here = Vec::from_iter(
                here.iter().map(|guest| Stopped { vmid: guest.vmid, kind: Kind::of(&guest.kind) }),
            );
            let lost = disks::lost(node, &self.own, &here)?;
            notes.extend(
                lost.iter().map(|(guest, why)| format!("{} on {} stays off: {why}", guest.title(), self.own)),
            );
            let held = node.pmxcfs().read(&format!("{HELD_HA}/resources.cfg"))?.unwrap_or_default();
            // High availability decides of its own guests, whatever `onboot` says.
            for guest in split_by_ha(node, here)?.1 {
                let is_of_ha = formats::section_config::find(&held, &guest.vmid.to_string()).is_some();
                let is_whole = lost.iter().all(|(other, _)| *other != guest);
                let is_on_boot = guests::config(node, &self.own, guest.kind, guest.vmid)?.is_on_boot;
                if is_on_boot && is_whole && !is_of_ha && !wanted.contains(&guest) {
                    wanted.push(guest);
                }
            }
        }
        wanted.retain(|guest| !self.skip.contains(&guest.vmid));
        Ok((wanted, notes))
    }

    /// Waits for quorum, and then until all is there that was there before the shutdown. Returns what is still missing after that time.
    pub fn await_cluster(
        &self,
        node: &Node,
        for_quorum: Duration,
        patience: Duration,
    ) -> anyhow::Result<Vec<String>> {
        Deadline::after(node, for_quorum).wait(node, "this node to be ready for guests", LOOK, || {
            Ok(not_ready(node)?.map_or(Progress::Done(()), |why| Progress::Pending(why.to_owned())))
        })?;
        let deadline = Deadline::after(node, patience);
        deadline.wait(node, "the cluster", LOOK, || {
            let missing = if self.is_due(node)? { missing(node)? } else { Vec::new() };
            let is_over = missing.is_empty() || deadline.is_over(node);
            Ok(if is_over { Progress::Done(missing) } else { Progress::Pending(missing.join("; ")) })
        })
    }
}

/// Lets one at a time start this node's guests.
pub fn lock(node: &Node) -> anyhow::Result<host::Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock(LOCK, Deadline::after(node, WORK))
}

/// What the unit runs. It fails, and is started again, as long as there is no quorum.
pub fn at_boot(node: &Node) -> anyhow::Result<String> {
    let mut request = Request { own: names::own_name(node)?, ..Request::default() };
    let missing = request.await_cluster(node, PATIENCE, PATIENCE)?;
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    conf.cluster_name().unwrap_or_default().clone_into(&mut request.cluster_name);
    let tried = Deadline::after(node, TRYING).wait(node, "the guests to start", AGAIN, || {
        let _lock = lock(node)?;
        let started = operation::settle_earlier(node, KIND, &request.target(), WORK, false).and_then(|_| {
            if request.is_due(node)? {
                operation::perform(node, request.clone(), WORK)?;
            }
            Ok(())
        });
        Ok(started.map_or_else(|error| Progress::Pending(format!("{error:#}")), Progress::Done))
    });
    // A guest that nobody has missed by now must not start at some later boot.
    AT_BOOT.clear(node)?;
    let end = tried.map_or_else(|error| format!("{error:#}"), |()| "the guests are started".to_owned());
    Ok([missing, vec![end]].concat().join("; "))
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
    let (hold, up) = (Hold::load(node)?.unwrap_or_default(), online(node)?);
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
        if has_ceph { ceph::unavailable(node) } else { Ok(None) }
    };
    look().unwrap_or_else(|error| Some(format!("{error:#}")))
}
