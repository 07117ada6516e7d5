//! The leader's side of a shutdown. A failure before any guest is touched aborts the shutdown and rolls it back. After
//! that point a failure is only a warning, because the power is about to be cut and the controller may already be off.
//! Every step can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use ha::disarm;
use host::paths::OUTAGE;
use host::{Deadline, Node};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use tools::lrm::ManagerStatus;
use tools::{ceph, member_ssh, names};

use super::TOOL_TIMEOUT;
use super::member::{self, online};
use super::record::Outage;
use super::stopping::{longest_wait, time_for_order};

/// The subcommand of the `pve` binary with which a UPS daemon shuts the cluster down. It takes an optional timeout in
/// seconds.
pub const COMMAND: &str = "shutdown";
const DEFAULT_BATTERY_SECONDS: u64 = 300;
/// The minimum timeout in seconds that is enough for all steps.
pub const MIN_SECONDS: u64 = 60;
/// The time reserved for the nodes to power off. It is limited to a quarter of the total time.
const POWER_OFF_TIME: Duration = Duration::from_secs(60);

type Step = (&'static str, fn(&mut Shutdown<'_>) -> anyhow::Result<String>);

const PREPARATORY_STEPS: [Step; 2] = [
    ("reach every member", |shutdown| shutdown.check_members()),
    ("disarm high availability", |shutdown| shutdown.disarm()),
];
const FINAL_STEPS: [Step; 3] = [
    ("shut the guests down", |shutdown| shutdown.stop_guests()),
    ("set Ceph's flag noout", |shutdown| shutdown.set_noout()),
    ("power the nodes off", |shutdown| shutdown.power_off()),
];

/// A shutdown of the whole cluster. An interrupted shutdown is never resumed automatically, because the cluster may
/// have been started since.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// Whether to continue regardless of failures.
    pub is_forced: bool,
}

/// Returns the target of a shutdown, as recorded in its journal.
pub fn target(cluster_name: &str) -> String {
    format!("cluster {cluster_name:?}")
}

/// The result of a shutdown.
#[derive(Debug, Deserialize, Serialize)]
pub struct PoweredOff {
    /// The nodes that are powering off.
    pub members: Vec<String>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = PoweredOff;

    const KIND: &'static str = "shutdown";

    fn target(&self) -> String {
        target(&self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, Vec::new())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<PoweredOff> {
        let mut shutdown = Shutdown::new(run.node, run.deadline)?;
        let preparatory_steps = PREPARATORY_STEPS.iter().map(|step| (step, !self.is_forced));
        for ((name, step), aborts_on_failure) in
            preparatory_steps.chain(FINAL_STEPS.iter().map(|step| (step, false)))
        {
            match run.step(name, |_| step(&mut shutdown).map(|detail| ((), detail))) {
                Err(error) if aborts_on_failure => {
                    Outage::end(run.node, Deadline::after(run.node, 4 * TOOL_TIMEOUT)).with_context(
                        || format!("{error:#}; the rollback failed too, so run sddc.pve.start"),
                    )?;
                    return Err(error.context("no guest was shut down"));
                }
                Err(error) if run.node.is_terminating() => return Err(error),
                Err(error) => run.warn(format!("{name}: {error:#}")),
                Ok(()) => {}
            }
            shutdown.notes.drain(..).for_each(|note| run.warn(note));
        }
        Ok(PoweredOff { members: shutdown.members.keys().cloned().collect() })
    }
}

/// Returns the problems that prevent a shutdown unless it is forced.
pub fn find_problems(node: &Node) -> anyhow::Result<Vec<String>> {
    let (mut problems, online_members) = (Vec::new(), online(node)?);
    if let Some(conf) = observe::shared_conf(node)? {
        let offline: Vec<_> = conf
            .nodes()
            .into_iter()
            .map(|member_node| member_node.name)
            .filter(|name| !online_members.contains(name))
            .collect();
        problems.extend((!offline.is_empty()).then(|| {
            format!("these nodes are not online and may be running guests: {}", offline.join(", "))
        }));
        problems.extend((!observe::is_pmxcfs_quorate(node)?).then(|| "the cluster has no quorum".to_owned()));
    }
    if ManagerStatus::read(node)?.is_frozen() {
        problems.push("HA is disarmed and its guests are frozen: arm HA first".to_owned());
    }
    problems.extend(disarm::is_needed(node).err().map(|error| format!("{error:#}")));
    problems.extend(ceph::risks(node)?.iter().map(|risk| format!("Ceph is not healthy: {risk}")));
    Ok(problems)
}

/// Returns whether an earlier shutdown has begun and has not been followed by a start.
pub fn has_begun(node: &Node) -> bool {
    node.exists(OUTAGE) && operation::hold::is_holding(node)
}

/// Shuts the cluster down on behalf of a UPS daemon. The shutdown is forced, and runs in this process so that no other
/// operation can block it. `report` receives a line for each step.
pub fn run_on_battery(
    node: &Node,
    seconds: Option<&str>,
    mut report: impl FnMut(String),
) -> anyhow::Result<()> {
    let seconds = seconds
        .map_or(Some(DEFAULT_BATTERY_SECONDS), |text| text.parse().ok())
        .filter(|seconds| *seconds >= MIN_SECONDS);
    let seconds = seconds.with_context(|| {
        format!("usage: pve {COMMAND} [SECONDS], where SECONDS is at least {MIN_SECONDS}")
    })?;
    names::ensure_root(node)?;
    let mut shutdown = Shutdown::new(node, Deadline::after(node, Duration::from_secs(seconds)))?;
    shutdown.is_on_battery = true;
    let mut is_complete = shutdown.members_error.is_none();
    // The cluster name is only needed for the audit log.
    let conf = observe::shared_conf(node).ok().flatten().unwrap_or_default();
    let cluster = conf.cluster_name().unwrap_or_default().to_owned();
    let entry = Entry {
        operation: Request::KIND.to_owned(),
        result: "begun".to_owned(),
        ..Entry::for_cluster(&cluster, Vec::new())
    };
    let entry =
        Entry { node: shutdown.own_name.clone(), caller: operation::audit::Origin::detect(node), ..entry };
    shutdown.notes.extend(
        operation::audit::append(node, entry)
            .err()
            .map(|error| operation::audit::not_audited_message(&error)),
    );
    // A failure of the preparatory steps does not make the shutdown incomplete, because the later steps compensate for
    // it.
    let preparatory = PREPARATORY_STEPS.iter().map(|step| (step, false));
    for ((name, step), is_required) in preparatory.chain(FINAL_STEPS.iter().map(|step| (step, true))) {
        let result = step(&mut shutdown);
        is_complete &= result.is_ok() || !is_required;
        report(format!("{name}: {}", result.unwrap_or_else(|error| format!("failed: {error:#}"))));
        shutdown.notes.drain(..).for_each(&mut report);
    }
    ensure!(
        is_complete,
        "the shutdown is incomplete, so nodes or guests may still be running: see the steps that failed"
    );
    Ok(())
}

struct Shutdown<'n> {
    node: &'n Node,
    own_name: String,
    /// The online members and their addresses. The addresses are kept here because pmxcfs may drop them as members
    /// power off.
    members: BTreeMap<String, String>,
    /// The error from reading the member list, if that failed. `members` then contains only this node.
    members_error: Option<anyhow::Error>,
    /// Members on which the `pve` binary could not run a shutdown step.
    unprepared: Vec<String>,
    deadline: Deadline,
    /// The deadline by which all guests must be stopped.
    guest_deadline: Deadline,
    /// Whether a UPS triggered the shutdown. The UPS cuts the power to all nodes soon after this node has halted, so
    /// this node powers off last.
    is_on_battery: bool,
    notes: Vec<String>,
}

impl<'n> Shutdown<'n> {
    fn new(node: &'n Node, deadline: Deadline) -> anyhow::Result<Self> {
        let own_name = names::own_name(node)?;
        let mut members = BTreeMap::from([(own_name.clone(), String::new())]);
        let (names, members_error) = match online(node) {
            Ok(names) => (names, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        for name in names {
            members.insert(name.clone(), member_ssh::address(node, &name).unwrap_or(name));
        }
        let remaining = deadline.remaining(node);
        let guest_deadline = Deadline::after(node, remaining - POWER_OFF_TIME.min(remaining / 4));
        Ok(Self {
            node,
            own_name,
            members,
            members_error,
            unprepared: Vec::new(),
            deadline,
            guest_deadline,
            is_on_battery: false,
            notes: Vec::new(),
        })
    }

    fn run_on_member(&self, name: &str, args: &[String], timeout: Duration) -> anyhow::Result<String> {
        if name == self.own_name {
            return member::run_step(self.node, args);
        }
        let program = operation::program_path();
        let command = [program.as_str(), member::COMMAND].into_iter().chain(args.iter().map(String::as_str));
        self.ssh(name, &command.collect::<Vec<_>>(), timeout)
    }

    fn ssh(&self, name: &str, command: &[&str], timeout: Duration) -> anyhow::Result<String> {
        let output = member_ssh::run_at(self.node, name, &self.members[name], command, timeout)?;
        ensure!(output.is_success(), "{}", output.tail().replace('\n', " | "));
        Ok(output.stdout)
    }

    /// Runs `work` for all members concurrently. Returns the members for which it failed, each with the reason.
    fn run_on_all_members(
        &mut self,
        work: impl Fn(&Self, &str) -> anyhow::Result<String> + Sync,
    ) -> BTreeMap<String, String> {
        let names: Vec<_> = self.members.keys().collect();
        let responses =
            self.node.parallel_map(&names, names.len(), |name| ((*name).clone(), work(self, name)));
        let mut failed = BTreeMap::new();
        for (name, response) in responses {
            match response {
                Ok(text) => self.notes.extend(
                    text.lines().filter(|line| !line.is_empty()).map(|line| format!("{name}: {line}")),
                ),
                Err(error) => _ = failed.insert(name, format!("{error:#}")),
            }
        }
        failed
    }

    fn ensure_no_failures(&self, failed: &BTreeMap<String, String>) -> anyhow::Result<String> {
        let reasons: Vec<_> = failed.iter().map(|(name, reason)| format!("{name}: {reason}")).collect();
        ensure!(reasons.is_empty(), "{}", reasons.join("; "));
        Ok(self.members.keys().map(String::as_str).collect::<Vec<_>>().join(", "))
    }

    fn check_members(&mut self) -> anyhow::Result<String> {
        let timeout = TOOL_TIMEOUT.min(self.guest_deadline.remaining(self.node) / 4);
        let failed = self.run_on_all_members(|shutdown, name| {
            shutdown.run_on_member(name, &["ready".to_owned()], timeout)
        });
        self.unprepared = failed.keys().filter(|name| **name != self.own_name).cloned().collect();
        if let Some(error) = self.members_error.take() {
            return Err(error.context("cannot determine the other members, so they will not be shut down"));
        }
        self.ensure_no_failures(&failed)
    }

    fn disarm(&mut self) -> anyhow::Result<String> {
        let node = self.node;
        let is_needed = disarm::is_needed(node)?;
        Outage::update(node, |outage| {
            outage.has_disarmed_ha |= is_needed;
            outage.without_watchdog.extend(self.members.keys().cloned());
        })?;
        if !Outage::load(node)?.is_some_and(|outage| outage.has_disarmed_ha) {
            return Ok("HA is not armed".to_owned());
        }
        let disarm_deadline = self.guest_deadline.within(node, self.guest_deadline.remaining(node) / 2);
        disarm::disarm_and_ignore_resources(node, disarm_deadline)
            .map(|()| "no node holds a watchdog".to_owned())
    }

    fn stop_guests(&mut self) -> anyhow::Result<String> {
        let node = self.node;
        // If Ceph does not respond, the count is 0, so the next startup will not wait for OSDs.
        let osds = ceph::osds_up(node).unwrap_or(0);
        // Unprepared members are powered off first. Proxmox VE shuts their guests down with the node, and has the whole
        // timeout to do so.
        let mut failed = self.run_on_all_members(|shutdown, name| {
            if shutdown.is_prepared(name) {
                Ok(String::new())
            } else {
                shutdown.ssh(name, &["systemctl", "poweroff"], TOOL_TIMEOUT)
            }
        });
        self.shut_down_by_order(osds);
        let remaining = self.guest_deadline.remaining(node);
        let args = ["guests".to_owned(), remaining.as_secs().to_string(), osds.to_string()];
        let timeout = remaining + self.deadline.remaining(node).saturating_sub(remaining) / 2;
        failed.extend(self.run_on_all_members(|shutdown, name| {
            if shutdown.is_prepared(name) {
                shutdown.run_on_member(name, &args, timeout)
            } else {
                Ok(String::new())
            }
        }));
        let has_stopped_all_guests = |name: &String| {
            self.members.contains_key(name) && !failed.contains_key(name) && !self.unprepared.contains(name)
        };
        if node.exists(OUTAGE) {
            Outage::update(node, |outage| {
                outage.without_watchdog.retain(|name| !has_stopped_all_guests(name))
            })?;
        }
        self.ensure_no_failures(&failed)
    }

    fn is_prepared(&self, name: &str) -> bool {
        self.unprepared.iter().all(|other| other != name)
    }

    /// Takes all members through the startup orders in lockstep. Even if this fails, each member shuts its own guests
    /// down in order afterwards.
    fn shut_down_by_order(&mut self, osds: u64) {
        let node = self.node;
        if self.members.keys().filter(|name| self.is_prepared(name)).count() < 2 {
            return;
        }
        let (args, timeout) = (
            ["record".to_owned(), osds.to_string()],
            (2 * TOOL_TIMEOUT).min(self.guest_deadline.remaining(node) / 4),
        );
        let mut failed = self.run_on_all_members(|shutdown, name| {
            if shutdown.is_prepared(name) {
                shutdown.run_on_member(name, &args, timeout)
            } else {
                Ok(String::new())
            }
        });
        let mut orders: BTreeMap<u64, BTreeSet<String>> = BTreeMap::new();
        self.notes.retain(|note| {
            let Some((name, list)) = note.split_once(&format!(": {}", member::ORDERS_PREFIX)) else {
                return true;
            };
            for order in list.split_whitespace().filter_map(|value| value.parse().ok()) {
                orders.entry(order).or_default().insert(name.to_owned());
            }
            false
        });
        // The members are not coordinated if any of them failed, because a member with an older `pve` binary would have
        // no time left for its own guests.
        if failed.is_empty() && orders.len() > 1 {
            for (later_orders, (order, names)) in orders.iter().enumerate().rev() {
                let remaining = self.guest_deadline.remaining(node);
                let timeout = time_for_order(remaining, later_orders);
                let args = [
                    "order".to_owned(),
                    order.to_string(),
                    timeout.as_secs().to_string(),
                    remaining.as_secs().to_string(),
                ];
                // A member that has failed must not use up the time of the other members' guests.
                if let Ok(online) = online(node) {
                    for name in names.iter().filter(|name| **name != self.own_name && !online.contains(name))
                    {
                        failed.entry(name.clone()).or_insert_with(|| "it is no longer online".to_owned());
                    }
                }
                let patience = |name: &str| {
                    let longest = longest_wait(node, name, *order).unwrap_or(timeout);
                    timeout.min(longest.saturating_add(TOOL_TIMEOUT / 2)) + TOOL_TIMEOUT / 2
                };
                let recipients: Vec<_> =
                    names.iter().filter(|name| !failed.contains_key(*name)).cloned().collect();
                failed.extend(self.run_on_all_members(|shutdown, name| {
                    if recipients.iter().any(|other| other == name) {
                        shutdown.run_on_member(name, &args, patience(name))
                    } else {
                        Ok(String::new())
                    }
                }));
            }
        }
        let notes = failed.iter().map(|(name, reason)| {
            format!("the startup order was not kept across nodes because of a failure on {name}: {reason}")
        });
        self.notes.extend(notes);
    }

    fn set_noout(&mut self) -> anyhow::Result<String> {
        if !self.has_own_ceph()? {
            return Ok("the cluster does not run Ceph".to_owned());
        }
        if !ceph::is_noout(self.node)? {
            Outage::update(self.node, |outage| outage.has_set_noout = true)?;
            ceph::set_noout(self.node, true)?;
        }
        Ok("noout is set".to_owned())
    }

    /// Returns whether the cluster runs Ceph itself. An external Ceph cluster has no monitor section for any member,
    /// and must not be changed.
    fn has_own_ceph(&self) -> anyhow::Result<bool> {
        Ok(!self.monitor_nodes()?.is_empty())
    }

    fn monitor_nodes(&self) -> anyhow::Result<Vec<String>> {
        let conf = ceph::conf(self.node)?;
        let has_monitor =
            |name: &&String| conf.daemons_on(name).iter().any(|daemon| daemon.starts_with("mon."));
        Ok(self.members.keys().filter(has_monitor).cloned().collect())
    }

    fn power_off(&mut self) -> anyhow::Result<String> {
        let monitors = self.monitor_nodes().unwrap_or_default();
        let remaining = self.deadline.remaining(self.node);
        let args_for = |name: &str| {
            let powers_off_last = |name: &str| self.is_on_battery && name == self.own_name;
            let powers_off_earlier = |other: &&String| {
                if powers_off_last(name) {
                    *other != name
                } else {
                    monitors.iter().any(|monitor_node| monitor_node == name)
                        && !monitors.contains(other)
                        && !powers_off_last(other)
                }
            };
            let predecessors = self
                .members
                .keys()
                .filter(powers_off_earlier)
                .map(String::as_str)
                .collect::<Vec<_>>()
                .join(",");
            let timeout = if powers_off_last(name) { remaining * 3 / 4 } else { remaining / 2 };
            // "-" stands for an empty list, and cannot be a node name.
            ["off", &timeout.as_secs().to_string(), if predecessors.is_empty() { "-" } else { &predecessors }]
                .map(str::to_owned)
        };
        let args: BTreeMap<_, _> = self.members.keys().map(|name| (name.clone(), args_for(name))).collect();
        let mut failed = self.run_on_all_members(|shutdown, name| {
            if name != shutdown.own_name && shutdown.is_prepared(name) {
                shutdown.run_on_member(name, &args[name], TOOL_TIMEOUT / 2)
            } else {
                Ok(String::new())
            }
        });
        let local_result = member::run_step(self.node, &args[&self.own_name]);
        failed.extend(local_result.err().map(|error| (self.own_name.clone(), format!("{error:#}"))));
        self.ensure_no_failures(&failed)
    }
}
