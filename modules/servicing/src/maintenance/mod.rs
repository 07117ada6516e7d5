//! Takes a member out of service and back: its guests leave before somebody switches it off, and move back afterwards. High
//! availability moves its own guests, by its maintenance mode; the others migrate.
//!
//! Every phase may be repeated, and none is undone: a guest that has moved runs well where it is. What was cut off goes on.

mod budget;
pub mod busy;
mod comeback;
mod departure;
mod destination;
mod facts;
mod forecast;
mod homeward;
pub mod idle;
mod look;
mod movement;
mod obstacles;
mod plan;
mod power;
pub mod reboots;
mod record;
mod refusals;
#[cfg(test)]
mod tests;
pub mod update;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use comeback::stranded;
use comeback::{come_back, return_to_service, send_back};
use departure::leave;
pub use destination::RELEASE_FORECAST;
pub use facts::{Facts, Guest};
pub use homeward::plan_return;
pub(crate) use look::running;
pub use look::{ensure_empty, guests_of, is_done, look, out_of_service};
pub use plan::{Plan, plan};
pub(crate) use power::SHUTDOWN;
pub use record::{Moved, Record, Stopped, all as in_maintenance};
pub use refusals::REFUSALS;

/// The mark that holds the request.
const MARK: &str = "maintenance";
const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
/// `ha-manager` takes a second of Perl, and the manager itself looks every ten.
const LOOK: Duration = Duration::from_secs(2);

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
    /// Whether the guests are to come back.
    pub brings_home: bool,
    /// Refusals that are to be none.
    pub ignore: Vec<String>,
    /// What becomes of each guest, as it was decided.
    pub moves: Vec<Moved>,
    /// Guests that are shut down.
    pub stops: Vec<Stopped>,
    /// Guests that keep running here.
    pub stays: Vec<u32>,
    /// Further nodes for a guest, should the processor of the first not do.
    pub alternatives: BTreeMap<u32, Vec<String>>,
    /// Guests that are paused, and stay so.
    pub paused: Vec<u32>,
    /// The plan in words.
    pub report: Vec<String>,
    /// Why guests can't go back.
    pub obstacles: Vec<String>,
}

/// The ways of a node and its guests.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// All guests leave this node.
    #[default]
    Leave,
    /// This node takes guests again. They move back, or stay where they are.
    Return {
        /// Whether they move back.
        with_guests: bool,
    },
    /// Guests of another node, which is in service again, go home from here.
    SendHome {
        /// That node.
        to: String,
    },
}

impl Request {
    /// Whether a refusal is to be none.
    pub fn is_ignored(&self, id: &str) -> bool {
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

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "maintenance";
    const RESUMES_AFTER_CRASH: bool = true;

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
    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let Some(request) = request(run)?.filter(|request| request.action == Action::Leave) else {
            return Ok(false);
        };
        let own = &request.own;
        if Record::load(run.node, own)?.is_none_or(|record| record.is_back) {
            return Ok(false);
        }
        return_to_service(run, &request, true, false)?;
        let left = Record::load(run.node, own)?;
        let away = left.iter().flat_map(|record| &record.moved);
        let away: Vec<String> = away.map(|guest| format!("{} on {}", guest.vmid, guest.to)).collect();
        let text = match away.is_empty() {
            true => String::new(),
            false => format!(
                ". Guests that already moved keep running ({}): sddc.pve.maintenance -e pve_maintenance={own} -e \
             pve_maintenance_state=absent brings them back",
                away.join(", ")
            ),
        };
        run.warn(format!("{own} is in service again{text}"));
        // With guests elsewhere, or one that may yet power off, it is not as it was.
        Ok(left.is_none())
    }
}

fn request(run: &Run<'_>) -> anyhow::Result<Option<Request>> {
    let read = |text| serde_json::from_str(text).context("the journal's mark \"maintenance\"");
    run.mark_value(MARK).map(read).transpose()
}

fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    match &request.action {
        Action::Leave => leave(run, request),
        Action::Return { with_guests } => come_back(run, request, *with_guests),
        Action::SendHome { to } => send_back(run, request, to),
    }
}
