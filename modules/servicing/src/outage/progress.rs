//! Tracks each member's progress in starting its guests. Members query each other over SSH, so the startup order is
//! kept across the cluster without a leader, even after a shutdown that had no quorum and could not write to /etc/pve.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use host::paths::RUNTIME_DIR;
use host::{Deadline, FileMode, Node, Progress};
use operation::hold::{self, Hold};
use operation::journal::unix_seconds;
use serde::{Deserialize, Serialize};
use tools::guests::{self, Kind};
use tools::{member_ssh, names, services};

use super::TOOL_TIMEOUT;
use super::member::{self, online};
use super::start::{AT_BOOT, BOOT_TIMEOUT};

const PATH: &str = "/run/sddc-pve/start.json";
/// How long to wait for a member that does not respond or has not begun to start its guests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// This node's latest attempt to start its guests.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Attempt {
    /// Guests that have started or failed.
    pub(super) done: BTreeSet<u32>,
    /// The startup order of the most recently started guest, and the Unix time at which its `up` delay expires.
    pub(super) delay: (u64, u64),
    /// The Unix time at which the attempt finished.
    #[serde(rename = "ended")]
    pub(super) finished_at: Option<u64>,
}

impl Attempt {
    pub(super) fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(RUNTIME_DIR)?;
        node.write(PATH, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }

    pub(super) fn remove(node: &Node) -> anyhow::Result<()> {
        node.remove(PATH).map(drop)
    }
}

/// A member's response to a status query. Later releases must keep these fields.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Status {
    /// Whether the member was reinstalled and the user has not yet asked it to start its guests.
    pub(super) awaits_user: bool,
    /// Whether the member is currently starting its guests.
    is_starting: bool,
    /// The lowest startup order that the member has not finished.
    next_order: Option<u64>,
    /// Whether an `up` delay is still running.
    is_delayed: bool,
    /// The guests that the member has yet to start.
    pub(super) guests: Vec<u32>,
}

impl Status {
    /// Returns the status of this node. The querying member began its attempt `age` seconds ago. A local attempt that
    /// finished before then is ignored, because its failed guests are about to be retried.
    pub(super) fn local(node: &Node, age: u64) -> anyhow::Result<Self> {
        let (own_name, hold, now) =
            (names::own_name(node)?, Hold::load(node)?.unwrap_or_default(), unix_seconds(node));
        let attempt = node
            .read_bytes(PATH)?
            .map(|bytes| serde_json::from_slice::<Attempt>(&bytes))
            .transpose()?
            .unwrap_or_default();
        let is_current = attempt.finished_at.is_none_or(|finished_at| finished_at.saturating_add(age) >= now);
        let is_delayed = attempt.delay.1 > now;
        let mut orders = Vec::from_iter(is_delayed.then_some(attempt.delay.0));
        for guest in hold.guests.iter().filter(|guest| !(is_current && attempt.done.contains(&guest.vmid))) {
            orders.push(guests::config(node, &own_name, guest.kind, guest.vmid)?.startup.order());
        }
        let units = services::query(
            node,
            &[AT_BOOT.unit, operation::UNIT.trim_end_matches(".service")],
            TOOL_TIMEOUT,
        )?;
        Ok(Self {
            awaits_user: hold.awaits_user,
            is_starting: units.values().any(|unit| unit.is_active()),
            next_order: orders.into_iter().min(),
            is_delayed,
            guests: hold.guests.iter().map(|guest| guest.vmid).collect(),
        })
    }

    /// Queries the status of another member. A member without a record has nothing to start, and can respond even if
    /// the `pve` binary is not installed.
    pub(super) fn query(node: &Node, name: &str, age: Duration) -> anyhow::Result<Self> {
        let (program, age) = (operation::program_path(), age.as_secs().to_string());
        let args = [
            "test",
            "-e",
            hold::PATH,
            "-o",
            "-e",
            PATH,
            "||",
            "exit",
            "0;",
            &program,
            member::COMMAND,
            "status",
            &age,
        ];
        let output = member_ssh::run(node, name, &args, TOOL_TIMEOUT)?;
        ensure!(output.is_success(), "{}", output.tail().replace('\n', " | "));
        // A login script may print other output before the response.
        let response = output.stdout.lines().rfind(|line| line.starts_with("{\"awaits_user\""));
        Ok(response
            .map(serde_json::from_str)
            .transpose()
            .context("the response is not valid JSON")?
            .unwrap_or_default())
    }
}

/// The other online members that may have guests to start, each with the lowest startup order that it may not have
/// finished.
pub(super) struct OtherMembers {
    started_at: Duration,
    next_orders: BTreeMap<String, u64>,
}

impl OtherMembers {
    pub(super) fn find(node: &Node, own_name: &str) -> anyhow::Result<Self> {
        let (mut next_orders, online) = (BTreeMap::new(), online(node)?);
        for (name, node_guests) in observe::all_guests(node)?
            .into_iter()
            .filter(|(name, _)| name != own_name && online.contains(name))
        {
            let order_of = |guest: &formats::facts::Guest| {
                Ok(guests::config(node, &name, Kind::from_vmlist(&guest.kind), guest.vmid)?.startup.order())
            };
            let lowest =
                node_guests.iter().map(order_of).collect::<anyhow::Result<BTreeSet<_>>>()?.pop_first();
            next_orders.extend(lowest.map(|order| (name, order)));
        }
        Ok(Self { started_at: node.monotonic(), next_orders })
    }

    /// Returns the member with the lowest unfinished startup order below `order`, together with its order.
    pub(super) fn lowest_before(&self, order: u64) -> Option<(String, u64)> {
        let lowest = self
            .next_orders
            .iter()
            .filter(|(_, next_order)| **next_order < order)
            .min_by_key(|(_, next_order)| **next_order);
        lowest.map(|(name, next_order)| (name.clone(), *next_order))
    }

    /// Waits until the other members have finished all lower startup orders. Returns a warning for each member for
    /// which the wait timed out.
    pub(super) fn await_lower_orders(
        &mut self,
        node: &Node,
        order: u64,
        deadline: Deadline,
    ) -> anyhow::Result<Vec<String>> {
        let (mut waiting_since, mut notes) = (node.monotonic(), Vec::new());
        deadline.wait(node, "guests with a lower startup order on other nodes", POLL_INTERVAL, || {
            while let Some((name, next_order)) = self.lowest_before(order) {
                let (timeout, reason) = match Status::query(node, &name, node.monotonic() - self.started_at) {
                    Ok(status) if !status.awaits_user && status.next_order != Some(next_order) => {
                        self.next_orders.remove(&name);
                        self.next_orders.extend(status.next_order.map(|next_order| (name, next_order)));
                        waiting_since = node.monotonic();
                        continue;
                    }
                    Ok(status) if status.is_delayed => {
                        waiting_since = node.monotonic();
                        return Ok(Progress::Pending(name));
                    }
                    // The member may itself be waiting for missing members, and then for its storage.
                    Ok(status) if status.is_starting && !status.awaits_user => (2 * BOOT_TIMEOUT + IDLE_TIMEOUT, "it is making no progress".to_owned()),
                    Ok(_) => (IDLE_TIMEOUT, "it is not starting its guests".to_owned()),
                    Err(error) => (IDLE_TIMEOUT, format!("it does not respond: {error:#}")),
                };
                if node.monotonic() - waiting_since < timeout {
                    return Ok(Progress::Pending(name));
                }
                notes.push(format!("the guests were started without waiting for lower startup orders on {name}, because {reason}"));
                self.next_orders.remove(&name);
            }
            Ok(Progress::Done(()))
        })?;
        Ok(notes)
    }
}
