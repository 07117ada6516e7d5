//! Moves all guests and templates off a node that leaves the cluster for good. Unlike a maintenance, this also moves the
//! guests that are stopped, and records no way back.
//!
//! Every phase can be repeated, and no migration is rolled back. An interrupted operation is resumed.

mod inspect;
mod placement;

use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use formats::ha_config::RuleIndex;
use host::{Deadline, Node, Progress};
use operation::{Operation, Run};
use result_docs::Documented;
use serde::{Deserialize, Serialize};
use tools::guests::{self, Kind};
use tools::ha_manager;

use super::evacuation::wait_for_ha_guests;
use super::inspect::{has_ha, is_managed, is_on_node};
use super::migration::{self, IncompatibleCpu};
use super::{MovedGuest, POLL_INTERVAL, Record, StoppedGuest, TOOL_TIMEOUT, busy, ha_migration};
use crate::resumable::resumable;
pub use inspect::{available_nodes, gather_facts};
pub use placement::{Placement, place};

/// A guest that moves to a remaining node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq, Eq)]
#[serde(default)]
pub struct Move {
    /// Guest ID.
    pub vmid: u32,
    /// V(qemu) or V(lxc).
    #[result(kind = Str)]
    pub kind: Kind,
    /// The node that the guest leaves.
    pub from: String,
    /// The guest's new node.
    pub to: String,
    /// The other suitable nodes. HA may choose one of them instead, and they are tried if the CPU of the first is unsuitable.
    pub alternatives: Vec<String>,
    /// Whether the guest moves once its node is in HA maintenance mode.
    pub is_left_to_ha: bool,
}

impl Move {
    fn guest(&self) -> StoppedGuest {
        StoppedGuest { vmid: self.vmid, kind: self.kind }
    }

    fn sid(&self) -> String {
        self.kind.sid(self.vmid)
    }

    fn targets(&self) -> Vec<&str> {
        std::iter::once(&self.to).chain(&self.alternatives).map(String::as_str).collect()
    }
}

/// A request to move this node's guests away.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of this node.
    pub own: String,
    /// The members that leave and are online. HA must not choose any of them.
    pub leaving: Vec<String>,
    /// The guests of this node.
    pub moves: Vec<Move>,
}

/// Returns the operation's target for the journal.
pub fn target(own_name: &str) -> String {
    format!("all guests off {own_name}")
}

/// The result of moving the guests.
#[derive(Debug, Deserialize, Serialize)]
pub struct Retired {
    /// One line for each guest, which says where it is now.
    pub moved: Vec<String>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Retired;

    resumable!(kind: "retire", target: target, run: move_guests);

    /// Resumes an interrupted operation.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Retired>> {
        let Some(text) = run.mark_value(Self::KIND) else { return Ok(None) };
        let request = serde_json::from_str(text).context("cannot parse the journal mark \"retire\"")?;
        move_guests(run, &request).map(Some)
    }
}

fn move_guests(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Retired> {
    let node = run.node;
    let status =
        if has_ha(node)? { ha_manager::status(node, TOOL_TIMEOUT)? } else { ha_manager::Status::default() };
    let (managed, others): (Vec<&Move>, Vec<&Move>) =
        request.moves.iter().partition(|planned| planned.is_left_to_ha && status.manages(&planned.sid()));
    for planned in others {
        migrate(run, request, planned)?;
    }
    if !managed.is_empty() {
        evacuate_ha(run, request, &managed)?;
    }
    let all_guests = observe::all_guests(node)?;
    let describe = |planned: &Move| {
        let is_there =
            |guests: &[formats::facts::Guest]| guests.iter().any(|guest| guest.vmid == planned.vmid);
        let (owner, _) = all_guests.iter().find(|(_, guests)| is_there(guests))?;
        Some(format!("{} is on {owner}", planned.guest().display_name()))
    };
    let moved: Vec<String> = request.moves.iter().filter_map(describe).collect();
    Ok(Retired { moved })
}

/// Migrates a guest to its planned node. It runs afterwards only if it runs now.
fn migrate(run: &mut Run<'_>, request: &Request, planned: &Move) -> anyhow::Result<()> {
    let node = run.node;
    let Move { vmid, kind, .. } = *planned;
    if !is_on_node(node, &request.own, vmid)? {
        return Ok(());
    }
    let mut settings =
        super::Request { own: request.own.clone(), local_disks: true, ..super::Request::default() };
    let guest = MovedGuest { vmid, kind, to: planned.to.clone() };
    if !is_managed(node, &guest)? && !guests::running(node, kind, TOOL_TIMEOUT)?.contains(&vmid) {
        return migrate_stopped(run, &settings, planned);
    }
    if kind == Kind::Qemu {
        settings.paused = guests::paused(node, TOOL_TIMEOUT * 4)?;
    }
    let mut result = migration::migrate(run, &settings, &guest, &planned.to);
    for alternative in &planned.alternatives {
        let Some(reason) = result.as_ref().err().and_then(|error| error.downcast_ref::<IncompatibleCpu>())
        else {
            break;
        };
        run.warn(format!("migrating VM {vmid} to {alternative} instead: {reason}"));
        result = migration::migrate(run, &settings, &guest, alternative);
    }
    result
}

fn migrate_stopped(run: &mut Run<'_>, settings: &super::Request, planned: &Move) -> anyhow::Result<()> {
    let name = planned.guest().display_name();
    let to = &planned.to;
    run.step(&format!("migrate {name} to {to}"), |run| {
        let output = run.with_deadline_suspended(|run, timeout| {
            migration::migrate_with_retry(run.node, settings, &planned.guest(), to, timeout)
        })?;
        let message = output.tail().replace('\n', " | ");
        ensure!(
            is_on_node(run.node, to, planned.vmid)?,
            "{name} failed to migrate and is still on {}: {message}",
            settings.own
        );
        if !output.is_success() {
            run.warn(format!(
                "{name} is on {to}, but its migration reported errors and may need manual cleanup: {message}"
            ));
        }
        Ok(((), format!("the guest is on {to}")))
    })
}

/// Moves the guests that HA manages. Maintenance mode moves those that run, and keeps HA from moving any back, whatever
/// the rules prefer. It ends with the node's removal.
fn evacuate_ha(run: &mut Run<'_>, request: &Request, managed: &[&Move]) -> anyhow::Result<()> {
    run.step("migrate the guests of high availability", |run| {
        run.with_deadline_suspended(|run, timeout| {
            // HA shuts a container down before it finds that the container is locked.
            wait_until_unlocked(run.node, &request.own, managed, timeout)?;
            wait_for_maintenance(run, request, timeout)
                .or_else(|error| end_maintenance(run.node, request, error))
        })?;
        Ok(((), "no running HA guests remain".to_owned()))
    })?;
    for planned in managed {
        if is_on_node(run.node, &request.own, planned.vmid)? {
            run.step(&format!("migrate {} through HA", planned.guest().display_name()), |run| {
                run.with_deadline_suspended(|run, timeout| {
                    migrate_through_ha(run.node, request, planned, timeout)
                })?;
                Ok(((), "the guest has moved".to_owned()))
            })?;
        }
    }
    // The removal disarms HA, which would then not start a guest that has just arrived.
    run.step("wait for HA to start the guests", |run| {
        run.deadline.wait(run.node, "HA to start the guests on their new nodes", POLL_INTERVAL, || {
            let mut status = ha_manager::status(run.node, TOOL_TIMEOUT)?;
            status.services.retain(|sid, _| managed.iter().any(|planned| planned.sid() == *sid));
            let failed = status.failed().join(", ");
            ensure!(
                failed.is_empty(),
                "HA has given up on {failed}: find the cause in the task log of that node"
            );
            let pending = status.in_transition().join(", ");
            Ok(if pending.is_empty() {
                Progress::Done(((), "done".to_owned()))
            } else {
                Progress::Pending(pending)
            })
        })
    })
}

fn wait_for_maintenance(run: &Run<'_>, request: &Request, timeout: Duration) -> anyhow::Result<()> {
    for name in &request.leaving {
        ha_manager::set_maintenance(run.node, name, true, TOOL_TIMEOUT)?;
    }
    // A guest may first move to another leaving node, if that one is slower to enter maintenance mode.
    for _ in &request.leaving {
        request.leaving.iter().try_for_each(|name| wait_for_ha_guests(run, name, timeout))?;
    }
    Ok(())
}

/// In maintenance mode, HA repeats a failed migration forever, and a container is down in the meantime. Returns the error.
fn end_maintenance(node: &Node, request: &Request, mut error: anyhow::Error) -> anyhow::Result<()> {
    for name in &request.leaving {
        let ended = Record::load(node, name).and_then(|record| match record {
            Some(_) => Ok(()),
            None => ha_manager::set_maintenance(node, name, false, TOOL_TIMEOUT),
        });
        if let Err(cause) = ended {
            error = anyhow!(
                "{error:#}. {name} may still be in maintenance mode: run the playbook again, or end it with \
                 \"ha-manager crm-command node-maintenance disable {name}\" ({cause:#})"
            );
        }
    }
    Err(error)
}

fn wait_until_unlocked(
    node: &Node,
    own_name: &str,
    guests: &[&Move],
    timeout: Duration,
) -> anyhow::Result<()> {
    Deadline::after(node, timeout).wait(node, "backups and replication to finish", POLL_INTERVAL, || {
        for planned in guests {
            if busy::is_guest_busy(node, own_name, planned.vmid)? {
                return Ok(Progress::Pending(format!("{} is busy", planned.guest().display_name())));
            }
        }
        Ok(Progress::Done(()))
    })
}

/// Asks HA to move a stopped guest, which maintenance mode leaves in place. The guests that a rule ties it to have their new
/// nodes by now.
fn migrate_through_ha(
    node: &Node,
    request: &Request,
    planned: &Move,
    timeout: Duration,
) -> anyhow::Result<()> {
    let sid = planned.sid();
    let rules = ha::Config::read(node)?.placement();
    let status = ha_manager::status(node, TOOL_TIMEOUT)?;
    let to = placement::target_of_stopped(&sid, &planned.targets(), &status, &RuleIndex::new(&rules), &rules)
        .with_context(|| {
            format!("the HA rules leave no node for {sid}: change its rules, and run this again")
        })?;
    ha_migration::migrate(node, &request.own, &sid, &request.own, to, timeout)
}
