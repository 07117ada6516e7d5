//! Takes a member out of service and returns it to service. Its guests are moved away before the administrator powers
//! it off, and are moved back afterwards. HA maintenance mode moves the guests that HA manages. All other
//! guests are migrated directly.
//!
//! Every phase can be repeated, and no migration is rolled back, because a guest that has moved runs just as well on
//! its new node. An interrupted operation is resumed.

mod budget;
pub mod busy;
mod destination;
mod evacuation;
mod facts;
mod forecast;
mod ha_migration;
mod ha_return;
pub mod idle;
mod inspect;
mod leftover_drives;
mod migration;
mod obstacles;
pub mod pending_network;
mod plan;
mod power;
mod prechecks;
pub mod reboots;
mod refusals;
mod reinstatement;
pub mod retirement;
mod return_plan;
#[cfg(test)]
mod tests;
pub mod update;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use host::Node;
use operation::audit::Entry;
pub use operation::maintenance_record::{
    MovedGuest, Record, StoppedGuest, all as in_maintenance, out_of_service,
};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};

pub use destination::RELEASE_PRECHECK;
pub(crate) use destination::{ZFS_FORECAST, zfs_refusal};
use evacuation::evacuate;
pub use facts::{Facts, Guest};
pub use forecast::assume_finished;
pub(crate) use inspect::running_guests;
pub use inspect::{
    ensure_empty, gather_facts, guests_migrated_from, is_done, is_interrupted, stays_in_maintenance,
};
pub use plan::{Plan, plan};
pub(crate) use power::SHUTDOWN_TIMEOUT;
pub use refusals::REFUSALS;
pub use reinstatement::cannot_return_message;
use reinstatement::{migrate_guests_back, reinstate, return_to_service};
pub use return_plan::plan_return;

/// Name of the journal mark that stores the request.
const MARK: &str = "maintenance";
const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between polls. Each `ha-manager` call takes a second to start Perl, and the HA manager itself only runs
/// every ten seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The maintenance action requested for a node, together with its plan.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of this node.
    pub own: String,
    /// The action to perform.
    pub action: Action,
    /// Guests that may be shut down if they cannot be migrated.
    pub shut_down: Vec<u32>,
    /// Whether the node stays powered on for now, in which case the guests in `shut_down` can keep running.
    pub stays_on: bool,
    /// Whether the node is out of service only for an update or upgrade, and then returns to its previous state.
    pub is_temporary: bool,
    /// Whether disks on local storages may be copied.
    pub local_disks: bool,
    /// Whether the guests will be migrated back afterwards.
    #[serde(rename = "brings_home")]
    pub migrates_back: bool,
    /// IDs of the checks to ignore.
    pub ignore: Vec<String>,
    /// Guests to migrate, each with its planned target node.
    pub moves: Vec<MovedGuest>,
    /// Guests to shut down.
    pub stops: Vec<StoppedGuest>,
    /// Guests that keep running on this node.
    #[serde(rename = "stays")]
    pub remaining_guests: Vec<u32>,
    /// Fallback targets by guest ID, tried if the CPU of the planned target turns out to be incompatible.
    #[serde(rename = "alternatives")]
    pub fallback_targets: BTreeMap<u32, Vec<String>>,
    /// Guests that are paused and must remain paused.
    pub paused: Vec<u32>,
    /// Human-readable description of the plan.
    pub report: Vec<String>,
    /// Reasons why guests cannot be migrated back.
    pub obstacles: Vec<String>,
}

/// The maintenance actions that a node can perform.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Moves all guests off this node.
    #[default]
    #[serde(rename = "leave")]
    Evacuate,
    /// Returns this node to service. Its guests either move back or stay where they are.
    Return {
        /// Whether the guests move back.
        with_guests: bool,
    },
    /// Migrates guests from this node back to their original node, which is in service again.
    #[serde(rename = "send_home")]
    MigrateBack {
        /// Name of the original node.
        to: String,
    },
}

impl Request {
    /// Returns whether the check with this ID is to be ignored.
    pub fn is_ignored(&self, id: &str) -> bool {
        self.ignore.iter().any(|ignored| ignored == id)
    }
}

/// Returns the operation's target for the journal. The same request always yields the same text, so a later run can
/// recognise it.
pub fn target(own_name: &str, action: &Action) -> String {
    match action {
        Action::Evacuate => format!("{own_name} out of service"),
        Action::Return { .. } => format!("{own_name} back into service"),
        Action::MigrateBack { to } => format!("guests of {to} back from {own_name}"),
    }
}

/// The result of a maintenance operation.
#[derive(Debug, Deserialize, Serialize)]
pub struct GuestChanges {
    /// The guests that were migrated, or remain to be migrated back.
    pub moved: Vec<MovedGuest>,
    /// The guests that were shut down.
    pub stopped: Vec<StoppedGuest>,
    /// The report of the request. A return to service has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<Vec<String>>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = GuestChanges;

    const KIND: &'static str = "maintenance";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own, &self.action)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.target()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<GuestChanges> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        run_phases(run, &self)
    }

    /// Resumes an interrupted operation.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<GuestChanges>> {
        stored_request(run)?.map(|request| run_phases(run, &request)).transpose()
    }

    /// Returns the node to its previous state after a failed evacuation, and restarts the guests that were shut down. Guests that
    /// have already moved keep running on their new nodes.
    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let Some(request) = stored_request(run)?.filter(|request| request.action == Action::Evacuate) else {
            return Ok(false);
        };
        let own_name = &request.own;
        if Record::load_for(run.node, own_name, true)?.is_none_or(|record| record.is_in_service) {
            return Ok(false);
        }
        return_to_service(run, &Request { is_temporary: true, ..request.clone() }, true, false)?;
        let remaining_record = Record::load_for(run.node, own_name, true)?;
        let migrated = remaining_record.iter().flat_map(|record| &record.moved);
        let migrated: Vec<String> = migrated.map(|guest| format!("{} on {}", guest.vmid, guest.to)).collect();
        let note = if migrated.is_empty() {
            String::new()
        } else {
            format!(
                ". Guests that were already migrated keep running on their new nodes ({}): to migrate them back \
             and end any maintenance, run sddc.pve.maintenance -e pve_maintenance={own_name} -e pve_maintenance_state=absent",
                migrated.join(", ")
            )
        };
        run.warn(format!("{}{note}", describe_return(run.node, own_name)?));
        // The rollback is incomplete if guests are still on other nodes, or if a guest may still power off.
        Ok(remaining_record.is_none())
    }
}

/// Describes the state of a node after a temporary maintenance.
pub fn describe_return(node: &Node, name: &str) -> anyhow::Result<String> {
    Ok(if stays_in_maintenance(node, name)? {
        format!("{name} stays in maintenance, as before")
    } else {
        format!("{name} is back in service")
    })
}

fn stored_request(run: &Run<'_>) -> anyhow::Result<Option<Request>> {
    let parse = |text| serde_json::from_str(text).context("cannot parse the journal mark \"maintenance\"");
    run.mark_value(MARK).map(parse).transpose()
}

fn run_phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<GuestChanges> {
    match &request.action {
        Action::Evacuate => evacuate(run, request),
        Action::Return { with_guests } => reinstate(run, request, *with_guests),
        Action::MigrateBack { to } => migrate_guests_back(run, request, to),
    }
}
