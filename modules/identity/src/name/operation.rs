//! The operation that renames this node.
//!
//! It is rolled back if it fails before corosync.conf has the new name. From then on it can only be finished, and every
//! step can be repeated. In between, both names resolve and both have a directory, so the node can boot at any point.
//!
//! HA is disarmed without a time limit. An armed manager would find guests on a node that no longer exists, and start them
//! a second time. It is disarmed in the mode `ignore`, because only then does the manager look up the guests' nodes again
//! when it is armed (PVE/HA/Manager.pm, `update_crm_commands`).

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use formation::conf_change::{conf_guard, reload};
use formats::corosync_conf::CorosyncConf;
use formats::inventory::node_name;
use ha::disarm;
use host::{Cmd, Node, Progress};
use operation::audit::Entry;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock, NODELIST_LOCK};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tools::lrm::{self, ManagerStatus};
use tools::{names, pmxcfs, services};

use super::{Rename, directory, files};
use crate::edit::Edit;
use crate::members;
use crate::record::{self, NAME_CHANGES};
use formats::text;

const REQUEST_MARK: &str = "request";
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
const SERVICE_TIMEOUT: Duration = Duration::from_secs(120);
/// The services that act under the node's name. Stopping them does not affect running guests.
const STOPPED: [&str; 5] = ["pvescheduler", "pvestatd", "pvedaemon", LRM, "pve-ha-crm"];
const LRM: &str = "pve-ha-lrm";
/// The services that keep running meanwhile, but read the name only when they start.
const RESTARTED: [&str; 2] = ["pveproxy", "spiceproxy"];
const FIREWALL: &str = "pve-firewall";
const NFTABLES_FIREWALL: &str = "proxmox-firewall";

/// Returns the services that the change restarts if they are running. The firewall restarts its logger when it reloads.
pub(super) fn restarted_services() -> Vec<&'static str> {
    [&["pve-cluster"], &STOPPED[..], &RESTARTED, &[NFTABLES_FIREWALL, "pvefw-logger", "postfix"]].concat()
}

/// A request to rename this node.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    pub cluster_name: String,
    pub rename: Rename,
    /// The services that ran before the change. If that is no longer known, the enabled ones are started afterwards.
    #[serde(default)]
    pub services: Option<Vec<String>>,
}

/// The result of a name change, which is stored as an empty object.
#[derive(Debug, Deserialize, Serialize)]
pub struct Renamed {}

operation::register!(Request);

impl Operation for Request {
    type Output = Renamed;

    const KIND: &'static str = "rename";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        Self::target_for(&self.rename.to)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.rename.from.clone(), self.rename.to.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Renamed> {
        run.mark(REQUEST_MARK, &json!(self).to_string())?;
        self.apply(run)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Renamed>> {
        Self::from_journal(run)?.map(|request| request.apply(run)).transpose()
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let Some(request) = Self::from_journal(run)? else { return Ok(true) };
        let Rename { from, to, arms_ha, .. } = &request.rename;
        let reason = match request.undo(run) {
            Ok(true) => return Ok(true),
            Ok(false) => String::new(),
            Err(error) => format!(" ({error:#})"),
        };
        let services =
            request.start_services(run.node).err().map(|error| format!("; {error:#}")).unwrap_or_default();
        let ha = if *arms_ha { ", and do not arm HA before that" } else { "" };
        run.abandon(format!(
            "{from} may be partly renamed to {to}{reason}{services}: run sddc.pve.rename again to finish{ha}"
        ));
        Ok(false)
    }
}

impl Request {
    /// Returns the target under which the journal records a change to this name.
    pub fn target_for(new_name: &str) -> String {
        format!("node {new_name:?}")
    }

    fn from_journal(run: &Run<'_>) -> anyhow::Result<Option<Self>> {
        let request = run.mark_value(REQUEST_MARK).map(serde_json::from_str).transpose();
        request.context("the request in the journal cannot be parsed")
    }

    fn apply(&self, run: &mut Run<'_>) -> anyhow::Result<Renamed> {
        let (node, rename) = (run.node, &self.rename);
        step(run, "record the change", |run| {
            observe::wait_until_writable(node, run.deadline)?;
            self.record(node, Some(rename.clone()))
        })?;
        step(run, "disarm HA", |run| self.disarm_ha(run))?;
        step(run, "stop the services", |_| self.stop_services(node))?;
        if names::own_name(node)? == rename.from {
            step(run, "prepare the new name", |run| {
                Edit::new(files::HOSTS, |text| text::add_translations(text, |line| rename.in_hosts(line)))
                    .apply_for(run)?;
                rename.copy_settings(node)
            })?;
        }
        step(run, "change corosync.conf", |run| self.change_node_list(run))?;
        step(run, "change the host name", |run| self.change_host_name(run))?;
        run.step("move the guests", |_| Ok(((), format!("{} guests", rename.move_guests(node)?))))?;
        step(run, "change the cluster's configuration", |run| {
            let known_hosts =
                rename.host_names(&format!("{}/ssh_known_hosts", directory::path_of(&rename.to)));
            rename
                .shared_edits(node)?
                .iter()
                .chain([&known_hosts])
                .try_for_each(|edit| edit.apply_for(run).map(drop))
        })?;
        step(run, "start the services", |_| self.start_services(node))?;
        step(run, "remove the old directory", |_| directory::remove(node, &rename.from))?;
        step(run, "renew the certificate", |run| {
            members::renew_certificate(node, &self.cluster_name, run.deadline).map(drop)
        })?;
        step(run, "arm HA", |run| self.arm_ha(run))?;
        self.record(node, Some(Rename { is_applied: true, ..rename.clone() }))?;
        Ok(Renamed {})
    }

    /// Restores the previous state, and returns whether that is still possible.
    fn undo(&self, run: &mut Run<'_>) -> anyhow::Result<bool> {
        let (node, rename) = (run.node, &self.rename);
        // Without quorum, this node's copy of corosync.conf may be outdated.
        observe::wait_until_writable(node, run.deadline.within(node, SERVICE_TIMEOUT))?;
        if conf(node)?.node(&rename.from).is_none() {
            return Ok(false);
        }
        directory::remove(node, &rename.to)?;
        Edit::new(files::HOSTS, |text| text::remove_translations(text, |line| rename.in_hosts(line)))
            .apply_for(run)?;
        self.start_services(node)?;
        self.arm_ha(run)?;
        self.record(node, None).map(|()| true)
    }

    /// Replaces this node's entry in the record. The members are renamed one at a time, so no lock is needed.
    fn record(&self, node: &Node, entry: Option<Rename>) -> anyhow::Result<()> {
        let mut renames: Vec<Rename> = record::read(node, NAME_CHANGES)?;
        renames.retain(|other| other.from != self.rename.from);
        renames.extend(entry);
        record::write(node, NAME_CHANGES, &renames).map(drop)
    }

    fn disarm_ha(&self, run: &Run<'_>) -> anyhow::Result<()> {
        if self.rename.arms_ha {
            disarm::disarm_and_ignore_resources(run.node, run.deadline.within(run.node, SERVICE_TIMEOUT))?;
        }
        ensure!(
            !ManagerStatus::read(run.node)?.is_frozen() && !disarm::is_needed(run.node)?,
            "the state of HA has changed: run \"ha-manager crm-command disarm-ha ignore\" on an armed cluster, then run this again"
        );
        Ok(())
    }

    fn arm_ha(&self, run: &Run<'_>) -> anyhow::Result<()> {
        if !self.rename.arms_ha {
            return Ok(());
        }
        let members: BTreeSet<_> = conf(run.node)?.nodes().into_iter().map(|member| member.name).collect();
        disarm::rearm(run.node, &members, run.deadline)
    }

    /// Stops the services. The firewall daemon is suspended instead: stopping it would remove all rules, and if it kept
    /// running, it would remove those of the guests that have left its directory.
    fn stop_services(&self, node: &Node) -> anyhow::Result<()> {
        let is_idle = || {
            let activities = members::activities(node, &self.rename.from, Self::KIND)?;
            ensure!(activities.is_empty(), "{}", activities.join("; "));
            Ok(())
        };
        // Disarming HA took a while, and stopping pvedaemon would end its tasks.
        is_idle()?;
        kill_disarmed_lrm(node)?;
        let states =
            services::query(node, &[&STOPPED[..], &[FIREWALL, NFTABLES_FIREWALL]].concat(), TOOL_TIMEOUT)?;
        systemctl_each(node, &["stop"], STOPPED.into_iter().filter(|unit| states[*unit].is_installed()))?;
        is_idle()?;
        let firewalls = [FIREWALL, NFTABLES_FIREWALL].into_iter().filter(|unit| states[*unit].is_active());
        systemctl_each(node, &["kill", "--kill-who=main", "--signal=STOP"], firewalls)
    }

    /// Starts or restarts the services, so that all of them use the current host name.
    fn start_services(&self, node: &Node) -> anyhow::Result<()> {
        let all = [&STOPPED[..], &RESTARTED, &[FIREWALL, NFTABLES_FIREWALL, "postfix"]].concat();
        let states = services::query(node, &all, TOOL_TIMEOUT)?;
        let active =
            |units: &'static [&'static str]| units.iter().copied().filter(|unit| states[*unit].is_active());
        // On SIGHUP, pve-firewall executes itself again, and leaves the rules in place meanwhile.
        systemctl_each(node, &["kill", "--kill-who=main", "--signal=HUP"], active(&[FIREWALL]))?;
        systemctl_each(
            node,
            &["kill", "--kill-who=main", "--signal=CONT"],
            active(&[FIREWALL, NFTABLES_FIREWALL]),
        )?;
        let has_run = |unit: &&str| match &self.services {
            Some(running) => running.iter().any(|name| name == unit),
            None => states[*unit].is_enabled(),
        };
        systemctl_each(node, &["start"], STOPPED.into_iter().filter(has_run))?;
        systemctl_each(node, &["restart"], active(&RESTARTED).chain(active(&[NFTABLES_FIREWALL, "postfix"])))
    }

    fn change_node_list(&self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let (node, deadline, Rename { from, to, .. }) = (run.node, run.deadline, &self.rename);
        if conf(node)?.node(to).is_none() {
            let _locks = [
                ClusterLock::acquire_for(run, NODELIST_LOCK, deadline)?,
                ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, deadline)?,
            ];
            let cluster =
                observe::gather::cluster(node, TOOL_TIMEOUT)?.context("this node is not in a cluster")?;
            let offline = cluster.offline().join(", ");
            ensure!(
                offline.is_empty(),
                "offline members ({offline}) would miss the change: bring them online first"
            );
            conf_guard::ensure_none(&conf_guard::query(node, &[])?)?;
            let before = conf(node)?;
            let after = CorosyncConf::parse(&renamed_conf(&before, &self.rename))?;
            ensure!(after.node(to).is_some(), "corosync.conf has no node named {from}");
            reload::write_next_version(node, after, &before.problems())?;
        }
        reload::wait_until_loaded(node, deadline).map(drop)
    }

    /// Changes the host name, and restarts pmxcfs, which reads the name only when it starts.
    fn change_host_name(&self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let (node, Rename { from, to, .. }) = (run.node, &self.rename);
        self.rename.own_edits().iter().try_for_each(|edit| edit.apply_for(run).map(drop))?;
        let host_name = node.read("/proc/sys/kernel/hostname")?.unwrap_or_default();
        if node_name(&host_name) != to {
            node.run_ok(&Cmd::new(
                "hostname",
                [text::replace_name(host_name.trim(), from, to)],
                TOOL_TIMEOUT,
            ))?;
        }
        if pmxcfs::members(node)?.nodename != *to {
            services::systemctl(node, &["restart", "pve-cluster"], SERVICE_TIMEOUT)?;
        }
        run.deadline.wait(node, "pmxcfs to announce the new name", Duration::from_millis(200), || {
            let members = pmxcfs::members(node)?;
            Ok(
                if members.nodename == *to
                    && members.nodelist.get(to).is_some_and(|member| member.ip.is_some())
                {
                    Progress::Done(())
                } else {
                    Progress::Pending(format!("it runs as {}", members.nodename))
                },
            )
        })?;
        observe::wait_until_writable(node, run.deadline)
    }
}

/// Returns the text of corosync.conf with the new name. All other settings of the node, including its ID, stay.
pub(super) fn renamed_conf(conf: &CorosyncConf, Rename { from, to, .. }: &Rename) -> String {
    text::replace_lines(&conf.render(), |line| {
        let start = line.strip_suffix(from).filter(|start| start.trim_start() == "name: ")?;
        Some(format!("{start}{to}"))
    })
}

fn conf(node: &Node) -> anyhow::Result<CorosyncConf> {
    observe::shared_conf(node)?.context("this node is not in a cluster")
}

fn step(
    run: &mut Run<'_>,
    name: &str,
    work: impl FnOnce(&mut Run<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    run.step(name, |run| work(run).map(|()| ((), String::new())))
}

/// Ends the local resource manager while HA is disarmed. If it were asked to stop, it would activate the watchdog and
/// wait forever for its resources to be frozen, which a disarmed manager does not do (PVE/HA/LRM.pm, `shutdown_request`).
fn kill_disarmed_lrm(node: &Node) -> anyhow::Result<()> {
    let manager = ManagerStatus::read(node)?;
    if !manager.is_disarmed() || !services::query(node, &[LRM], TOOL_TIMEOUT)?[LRM].is_active() {
        return Ok(());
    }
    // Killing it while it holds the watchdog would reset the node.
    let holds_watchdog = lrm::is_armed(node, &pmxcfs::members(node)?.nodename, &manager)?;
    ensure!(
        manager.is_fully_disarmed() && !holds_watchdog,
        "HA has not released the watchdog yet: run this again"
    );
    services::systemctl(node, &["kill", "--kill-who=main", "--signal=KILL", LRM], SERVICE_TIMEOUT)
}

/// Returns those of the services to be stopped that are running.
pub fn running_services(node: &Node) -> anyhow::Result<Vec<String>> {
    let states = services::query(node, &STOPPED, TOOL_TIMEOUT)?.into_iter();
    Ok(states
        .filter(|(_, state)| !["inactive", "failed"].contains(&state.active.as_str()))
        .map(|(unit, _)| unit)
        .collect())
}

fn systemctl_each<'a>(
    node: &Node,
    command: &[&'a str],
    units: impl Iterator<Item = &'a str>,
) -> anyhow::Result<()> {
    let args: Vec<_> = command.iter().copied().chain(units).collect();
    if args.len() == command.len() { Ok(()) } else { services::systemctl(node, &args, SERVICE_TIMEOUT) }
}
