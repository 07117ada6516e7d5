//! The leader's part of a shutdown. Until guests are touched a failure ends it, and all is as before. From then on the power is about to
//! go and the controller may be off, so a failure is a warning. Each step may be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use ha::disarm;
use host::paths::OUTAGE;
use host::{Deadline, Node};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::lrm::ManagerStatus;
use tools::{ceph, member_ssh, names};

use super::TOOL_TIMEOUT;
use super::member::{self, online};
use super::record::Outage;
use super::stopping::share;

/// The program's word for a shutdown by a UPS's daemon; seconds may follow.
pub const COMMAND: &str = "shutdown";
const ON_BATTERY: u64 = 300;
/// The least that all steps need together.
pub const SHORTEST: u64 = 60;
/// What the nodes get to power off, or a quarter of the time.
const POWER_OFF: Duration = Duration::from_secs(60);

type Step = (&'static str, fn(&mut Shutdown<'_>) -> anyhow::Result<String>);

const BEFORE_GUESTS: [Step; 2] =
    [("reach every member", |all| all.reach()), ("disarm high availability", |all| all.disarm())];
const TO_THE_END: [Step; 3] = [
    ("shut the guests down", |all| all.stop_guests()),
    ("set Ceph's flag noout", |all| all.set_noout()),
    ("power the nodes off", |all| all.power_off()),
];

/// A shutdown of the whole cluster. One that was cut off is never finished unasked: the cluster may have started since.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// Nothing ends it.
    pub is_forced: bool,
}

/// What a shutdown is about.
pub fn target(cluster_name: &str) -> String {
    format!("cluster {cluster_name:?}")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "shutdown";

    fn target(&self) -> String {
        target(&self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, Vec::new())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let mut all = Shutdown::new(run.node, run.deadline)?;
        let may_end = BEFORE_GUESTS.iter().map(|step| (step, !self.is_forced));
        for ((name, step), may_end) in may_end.chain(TO_THE_END.iter().map(|step| (step, false))) {
            match run.step(name, |_| step(&mut all).map(|detail| ((), detail))) {
                Err(error) if may_end => {
                    Outage::end(run.node, Deadline::after(run.node, 4 * TOOL_TIMEOUT)).with_context(
                        || format!("{error:#}; run sddc.pve.start, since undoing failed too"),
                    )?;
                    return Err(error.context("no guest was shut down"));
                }
                Err(error) if run.node.is_terminating() => return Err(error),
                Err(error) => run.warn(format!("{name}: {error:#}")),
                Ok(()) => {}
            }
            all.notes.drain(..).for_each(|note| run.warn(note));
        }
        Ok(json!({ "members": Vec::from_iter(all.members.keys()) }))
    }
}

/// What prevents a shutdown that is not forced.
pub fn refusals(node: &Node) -> anyhow::Result<Vec<String>> {
    let (mut faults, up) = (Vec::new(), online(node)?);
    if let Some(conf) = observe::shared_conf(node)? {
        let off =
            Vec::from_iter(conf.nodes().into_iter().map(|one| one.name).filter(|name| !up.contains(name)));
        faults
            .extend((!off.is_empty()).then(|| format!("{} not online, and may run guests", off.join(", "))));
        faults.extend((!observe::is_pmxcfs_quorate(node)?).then(|| "there is no quorum".to_owned()));
    }
    if ManagerStatus::read(node)?.is_frozen() {
        faults.push("high availability is disarmed with its guests frozen: arm it first".to_owned());
    }
    faults.extend(disarm::is_needed(node).err().map(|error| format!("{error:#}")));
    faults.extend(ceph::risks(node)?.iter().map(|risk| format!("Ceph is not healthy: {risk}")));
    Ok(faults)
}

/// Whether an earlier shutdown has begun, and no start has followed.
pub fn has_begun(node: &Node) -> bool {
    node.exists(OUTAGE) && super::is_holding(node)
}

/// What a UPS's daemon calls: forced, and in this process, since no other operation may be in its way. `say` gets a line for each step.
pub fn on_battery(node: &Node, seconds: Option<&str>, mut say: impl FnMut(String)) -> anyhow::Result<()> {
    let seconds =
        seconds.map_or(Some(ON_BATTERY), |text| text.parse().ok()).filter(|seconds| *seconds >= SHORTEST);
    let seconds =
        seconds.with_context(|| format!("usage: pve {COMMAND} [SECONDS], with {SHORTEST} or more"))?;
    names::ensure_root(node)?;
    let mut all = Shutdown::new(node, Deadline::after(node, Duration::from_secs(seconds)))?;
    all.is_on_battery = true;
    let mut is_complete = all.members_error.is_none();
    // The name is only for the audit trail.
    let conf = observe::shared_conf(node).ok().flatten().unwrap_or_default();
    let cluster = conf.cluster_name().unwrap_or_default().to_owned();
    let entry = Entry {
        operation: Request::KIND.to_owned(),
        result: "begun".to_owned(),
        ..Entry::about(&cluster, Vec::new())
    };
    let entry = Entry { node: all.own.clone(), who: operation::audit::Origin::of(node), ..entry };
    all.notes.extend(
        operation::audit::append(node, entry).err().map(|error| operation::audit::not_audited_message(&error)),
    );
    // The steps after them make up for a failure of the first ones.
    let first = BEFORE_GUESTS.iter().map(|step| (step, false));
    for ((name, step), is_needed) in first.chain(TO_THE_END.iter().map(|step| (step, true))) {
        let ended = step(&mut all);
        is_complete &= ended.is_ok() || !is_needed;
        say(format!("{name}: {}", ended.unwrap_or_else(|error| format!("failed: {error:#}"))));
        all.notes.drain(..).for_each(&mut say);
    }
    ensure!(
        is_complete,
        "the shutdown is incomplete, so nodes or guests may still be running: see the steps that failed"
    );
    Ok(())
}

struct Shutdown<'n> {
    node: &'n Node,
    own: String,
    /// Those that are online, with their addresses, which pmxcfs may forget when they go.
    members: BTreeMap<String, String>,
    /// Why no other member is among them, if they could not be read.
    members_error: Option<anyhow::Error>,
    /// Members whose program does not know a shutdown.
    unprepared: Vec<String>,
    deadline: Deadline,
    /// Until when guests may run.
    for_guests: Deadline,
    /// A UPS cuts the power of all nodes soon after this one has halted, so this one goes last.
    is_on_battery: bool,
    notes: Vec<String>,
}

impl<'n> Shutdown<'n> {
    fn new(node: &'n Node, deadline: Deadline) -> anyhow::Result<Self> {
        let own = names::own_name(node)?;
        let mut members = BTreeMap::from([(own.clone(), String::new())]);
        let (names, members_error) = match online(node) {
            Ok(names) => (names, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        for name in names {
            members.insert(name.clone(), member_ssh::address(node, &name).unwrap_or(name));
        }
        let left = deadline.remaining(node);
        let for_guests = Deadline::after(node, left - POWER_OFF.min(left / 4));
        Ok(Self {
            node,
            own,
            members,
            members_error,
            unprepared: Vec::new(),
            deadline,
            for_guests,
            is_on_battery: false,
            notes: Vec::new(),
        })
    }

    fn ask(&self, name: &str, words: &[String], limit: Duration) -> anyhow::Result<String> {
        if name == self.own {
            return member::act(self.node, words);
        }
        let program = operation::program_path();
        let line = [program.as_str(), member::COMMAND].into_iter().chain(words.iter().map(String::as_str));
        self.ssh(name, &Vec::from_iter(line), limit)
    }

    fn ssh(&self, name: &str, line: &[&str], limit: Duration) -> anyhow::Result<String> {
        let output = member_ssh::run_at(self.node, name, &self.members[name], line, limit)?;
        ensure!(output.is_success(), "{}", output.tail().replace('\n', " | "));
        Ok(output.stdout)
    }

    /// Does it for all members at once. Returns those that failed, and why.
    fn on_each(
        &mut self,
        work: impl Fn(&Self, &str) -> anyhow::Result<String> + Sync,
    ) -> BTreeMap<String, String> {
        let names = Vec::from_iter(self.members.keys());
        let answers = self.node.parallel_map(&names, names.len(), |name| ((*name).clone(), work(self, name)));
        let mut failed = BTreeMap::new();
        for (name, answer) in answers {
            match answer {
                Ok(text) => self.notes.extend(
                    text.lines().filter(|line| !line.is_empty()).map(|line| format!("{name}: {line}")),
                ),
                Err(error) => _ = failed.insert(name, format!("{error:#}")),
            }
        }
        failed
    }

    fn names(&self, failed: &BTreeMap<String, String>) -> anyhow::Result<String> {
        let reasons = Vec::from_iter(failed.iter().map(|(name, why)| format!("{name}: {why}")));
        ensure!(reasons.is_empty(), "{}", reasons.join("; "));
        Ok(Vec::from_iter(self.members.keys().map(String::as_str)).join(", "))
    }

    fn reach(&mut self) -> anyhow::Result<String> {
        let limit = TOOL_TIMEOUT.min(self.for_guests.remaining(self.node) / 4);
        let failed = self.on_each(|all, name| all.ask(name, &["ready".to_owned()], limit));
        self.unprepared = failed.keys().filter(|name| **name != self.own).cloned().collect();
        if let Some(error) = self.members_error.take() {
            return Err(error.context("the other members are unknown, and are not shut down"));
        }
        self.names(&failed)
    }

    fn disarm(&mut self) -> anyhow::Result<String> {
        let node = self.node;
        let is_needed = disarm::is_needed(node)?;
        Outage::change(node, |outage| {
            outage.is_disarmed |= is_needed;
            outage.unwatched.extend(self.members.keys().cloned());
        })?;
        if !Outage::load(node)?.is_some_and(|outage| outage.is_disarmed) {
            return Ok("it is not armed".to_owned());
        }
        let limit = self.for_guests.within(node, self.for_guests.remaining(node) / 2);
        disarm::disarm_and_ignore_resources(node, limit).map(|()| "no node holds a watchdog".to_owned())
    }

    fn stop_guests(&mut self) -> anyhow::Result<String> {
        let node = self.node;
        // Of a Ceph that does not answer, the start awaits no number.
        let osds = ceph::osds_up(node).unwrap_or(0);
        // Proxmox VE shuts their guests down with the node, which has all the time for that.
        let mut failed = self.on_each(|all, name| match all.is_prepared(name) {
            true => Ok(String::new()),
            false => all.ssh(name, &["systemctl", "poweroff"], TOOL_TIMEOUT),
        });
        self.shut_down_by_order(osds);
        let left = self.for_guests.remaining(node);
        let words = ["guests".to_owned(), left.as_secs().to_string(), osds.to_string()];
        let limit = left + self.deadline.remaining(node).saturating_sub(left) / 2;
        failed.extend(self.on_each(|all, name| match all.is_prepared(name) {
            true => all.ask(name, &words, limit),
            false => Ok(String::new()),
        }));
        let is_empty = |name: &String| {
            self.members.contains_key(name) && !failed.contains_key(name) && !self.unprepared.contains(name)
        };
        if node.exists(OUTAGE) {
            Outage::change(node, |outage| outage.unwatched.retain(|name| !is_empty(name)))?;
        }
        self.names(&failed)
    }

    fn is_prepared(&self, name: &str) -> bool {
        self.unprepared.iter().all(|other| other != name)
    }

    /// Leads all members through the startup orders together. Whatever fails here, each member then shuts its own guests down in order.
    fn shut_down_by_order(&mut self, osds: u64) {
        let node = self.node;
        if self.members.keys().filter(|name| self.is_prepared(name)).count() < 2 {
            return;
        }
        let (words, limit) =
            (["record".to_owned(), osds.to_string()], (2 * TOOL_TIMEOUT).min(self.for_guests.remaining(node) / 4));
        let mut failed = self.on_each(|all, name| {
            if all.is_prepared(name) { all.ask(name, &words, limit) } else { Ok(String::new()) }
        });
        let mut orders: BTreeMap<u64, BTreeSet<String>> = BTreeMap::new();
        self.notes.retain(|note| {
            let Some((name, list)) = note.split_once(&format!(": {}", member::ORDERS)) else { return true };
            for order in list.split_whitespace().filter_map(|word| word.parse().ok()) {
                orders.entry(order).or_default().insert(name.to_owned());
            }
            false
        });
        // A member with an older program would have no time left for its own guests.
        if failed.is_empty() && orders.len() > 1 {
            for (later, (order, names)) in orders.iter().enumerate().rev() {
                let left = self.for_guests.remaining(node);
                let limit = share(left, later);
                let words = [
                    "order".to_owned(),
                    order.to_string(),
                    limit.as_secs().to_string(),
                    left.as_secs().to_string(),
                ];
                let asked = Vec::from_iter(names.iter().filter(|name| !failed.contains_key(*name)).cloned());
                failed.extend(self.on_each(|all, name| match asked.iter().any(|other| other == name) {
                    true => all.ask(name, &words, limit + TOOL_TIMEOUT / 2),
                    false => Ok(String::new()),
                }));
            }
        }
        let notes = failed.iter().map(|(name, why)| {
            format!("the startup order was not kept across the nodes, because of {name}: {why}")
        });
        self.notes.extend(notes);
    }

    fn set_noout(&mut self) -> anyhow::Result<String> {
        if !self.has_own_ceph()? {
            return Ok("there is no Ceph".to_owned());
        }
        if !ceph::is_noout(self.node)? {
            Outage::change(self.node, |outage| outage.is_noout = true)?;
            ceph::set_noout(self.node, true)?;
        }
        Ok("it is set".to_owned())
    }

    /// A Ceph on other hosts has no section of a monitor here, and is not ours to change.
    fn has_own_ceph(&self) -> anyhow::Result<bool> {
        Ok(!self.with_monitor()?.is_empty())
    }

    fn with_monitor(&self) -> anyhow::Result<Vec<String>> {
        let conf = self.node.pmxcfs().read(ceph::CONF)?.unwrap_or_default();
        let has_one =
            |name: &&String| ceph::daemons_in_conf(&conf, name).iter().any(|daemon| daemon.starts_with("mon."));
        Ok(self.members.keys().filter(has_one).cloned().collect())
    }

    fn power_off(&mut self) -> anyhow::Result<String> {
        let last = self.with_monitor().unwrap_or_default();
        let left = self.deadline.remaining(self.node);
        let words = |name: &str| {
            let is_very_last = |name: &str| self.is_on_battery && name == self.own;
            let goes_before = |other: &&String| match is_very_last(name) {
                true => *other != name,
                false => last.iter().any(|one| one == name) && !last.contains(other) && !is_very_last(other),
            };
            let first = Vec::from_iter(self.members.keys().filter(goes_before).map(String::as_str)).join(",");
            let limit = if is_very_last(name) { left * 3 / 4 } else { left / 2 };
            // No node has the name "-".
            ["off", &limit.as_secs().to_string(), if first.is_empty() { "-" } else { &first }]
                .map(str::to_owned)
        };
        let words = BTreeMap::from_iter(self.members.keys().map(|name| (name.clone(), words(name))));
        let mut failed = self.on_each(|all, name| match name != all.own && all.is_prepared(name) {
            true => all.ask(name, &words[name], TOOL_TIMEOUT / 2),
            false => Ok(String::new()),
        });
        let own = member::act(self.node, &words[&self.own]);
        failed.extend(own.err().map(|error| (self.own.clone(), format!("{error:#}"))));
        self.names(&failed)
    }
}
