//! How far each member is with starting its guests. Members ask each other over ssh, so that the startup order holds across the
//! cluster without a leader, also after a shutdown that had no quorum to write to /etc/pve.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use host::paths::RUNTIME_DIR;
use host::{Deadline, FileMode, Node, Progress};
use operation::journal::unix_seconds;
use serde::{Deserialize, Serialize};
use tools::guests::{self, Kind};
use tools::{member_ssh, names, services};

use super::TOOL_TIMEOUT;
use super::hold::{self, Hold};
use super::member::{self, online};
use super::start::{AT_BOOT, PATIENCE};

const PATH: &str = "/run/sddc-pve/start.json";
/// How long a member that does not answer, or has not begun to start its guests, holds up the others.
const IDLE: Duration = Duration::from_secs(120);
const INTERVAL: Duration = Duration::from_secs(2);

/// This node's latest attempt to start its guests.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Attempt {
    /// Guests that have started or failed.
    pub(super) done: BTreeSet<u32>,
    /// The order of the last guest that was started, and when its `up` delay ends.
    pub(super) delay: (u64, u64),
    /// When the attempt ended.
    pub(super) ended: Option<u64>,
}

impl Attempt {
    pub(super) fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(RUNTIME_DIR)?;
        node.write(PATH, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }

    pub(super) fn forget(node: &Node) -> anyhow::Result<()> {
        node.remove(PATH).map(drop)
    }
}

/// What a member answers. Later releases must keep these fields.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Status {
    /// It was installed again, and the user has not asked for its start.
    pub(super) awaits_user: bool,
    /// Its start is running.
    is_starting: bool,
    /// The lowest order that it has not finished.
    next_order: Option<u64>,
    /// An `up` delay is running.
    is_delayed: bool,
    /// The guests that it still has on record.
    pub(super) guests: Vec<u32>,
}

impl Status {
    /// That of this node. An attempt that ended before the asking member began its own, `age` seconds ago, does not count: a guest
    /// that failed then is about to be tried again.
    pub(super) fn own(node: &Node, age: u64) -> anyhow::Result<Self> {
        let (own, hold, now) =
            (names::own_name(node)?, Hold::load(node)?.unwrap_or_default(), unix_seconds(node));
        let attempt = node
            .read_bytes(PATH)?
            .map(|bytes| serde_json::from_slice::<Attempt>(&bytes))
            .transpose()?
            .unwrap_or_default();
        let is_current = attempt.ended.is_none_or(|ended| ended.saturating_add(age) >= now);
        let is_delayed = attempt.delay.1 > now;
        let mut orders = Vec::from_iter(is_delayed.then_some(attempt.delay.0));
        for guest in hold.guests.iter().filter(|guest| !(is_current && attempt.done.contains(&guest.vmid))) {
            orders.push(guests::config(node, &own, guest.kind, guest.vmid)?.startup.order());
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

    /// That of another member. One without a record has nothing to start, and needs no program to say so.
    pub(super) fn of(node: &Node, name: &str, age: Duration) -> anyhow::Result<Self> {
        let (program, age) = (operation::program_path(), age.as_secs().to_string());
        let words = [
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
        let output = member_ssh::run(node, name, &words, TOOL_TIMEOUT)?;
        ensure!(output.is_success(), "{}", output.tail().replace('\n', " | "));
        // A login script may print before the answer.
        let answer = output.stdout.lines().rfind(|line| line.starts_with("{\"awaits_user\""));
        Ok(answer
            .map(serde_json::from_str)
            .transpose()
            .context("its answer is not valid JSON")?
            .unwrap_or_default())
    }
}

/// The other online members that may have guests to start, each with the lowest order that it may not have finished.
pub(super) struct Others {
    began: Duration,
    next: BTreeMap<String, u64>,
}

impl Others {
    pub(super) fn find(node: &Node, own: &str) -> anyhow::Result<Self> {
        let (mut next, online) = (BTreeMap::new(), online(node)?);
        for (name, all) in
            observe::all_guests(node)?.into_iter().filter(|(name, _)| name != own && online.contains(name))
        {
            let order = |guest: &formats::facts::Guest| {
                Ok(guests::config(node, &name, Kind::from_vmlist(&guest.kind), guest.vmid)?.startup.order())
            };
            let lowest = all.iter().map(order).collect::<anyhow::Result<BTreeSet<_>>>()?.pop_first();
            next.extend(lowest.map(|order| (name, order)));
        }
        Ok(Self { began: node.monotonic(), next })
    }

    /// The member with the lowest order below this one.
    pub(super) fn before(&self, order: u64) -> Option<(String, u64)> {
        let first = self.next.iter().filter(|(_, next)| **next < order).min_by_key(|(_, next)| **next);
        first.map(|(name, next)| (name.clone(), *next))
    }

    /// Waits until they have finished all lower orders. Returns a line for each member that was not waited for any longer.
    pub(super) fn await_turn(
        &mut self,
        node: &Node,
        order: u64,
        deadline: Deadline,
    ) -> anyhow::Result<Vec<String>> {
        let (mut since, mut notes) = (node.monotonic(), Vec::new());
        deadline.wait(node, "guests with a lower startup order on other nodes", INTERVAL, || {
            while let Some((name, next)) = self.before(order) {
                let (limit, why) = match Status::of(node, &name, node.monotonic() - self.began) {
                    Ok(status) if !status.awaits_user && status.next_order != Some(next) => {
                        self.next.remove(&name);
                        self.next.extend(status.next_order.map(|next| (name, next)));
                        since = node.monotonic();
                        continue;
                    }
                    Ok(status) if status.is_delayed => {
                        since = node.monotonic();
                        return Ok(Progress::Pending(name));
                    }
                    // It may itself wait for missing members, and then for its storage.
                    Ok(status) if status.is_starting && !status.awaits_user => (2 * PATIENCE + IDLE, "it makes no progress".to_owned()),
                    Ok(_) => (IDLE, "its start is not running".to_owned()),
                    Err(error) => (IDLE, format!("it does not answer: {error:#}")),
                };
                if node.monotonic() - since < limit {
                    return Ok(Progress::Pending(name));
                }
                notes.push(format!("the guests were started without waiting for lower startup orders on {name}, because {why}"));
                self.next.remove(&name);
            }
            Ok(Progress::Done(()))
        })?;
        Ok(notes)
    }
}
