//! Upgrades Ceph to its next release, in the order given in the Ceph manual ("Upgrading non-cephadm clusters"): first
//! the packages on all nodes, then monitors, managers, OSDs and metadata servers, one node at a time. Each step
//! inspects the running daemons first, so it can be repeated.

pub mod checks;
mod inspect;
pub mod releases;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ::ceph::release;
use anyhow::{Context, ensure};
use formats::package_version;
use host::paths::CEPH_UPGRADE;
use host::{FileMode, Node, Progress};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::apt::{self, Change};
use tools::{ceph, packages, services};

use super::dist_upgrade::{install_remaining, version_mismatch};
use super::sources;
use crate::maintenance::update;
use crate::resumable::resumable;
use inspect::{filesystems, oldest_of, query_json, release_of, required_osd_release};
pub use inspect::{
    has_daemons, has_source, installed_release, newest_release, oldest_release, unpacked_release,
};

/// The package that every node with Ceph has. All daemons have the same version as this package.
pub(super) const PACKAGE: &str = "ceph-common";
/// The daemon packages. If one of them were removed, the node's daemons would not start again.
const DAEMON_PACKAGES: [&str; 5] = ["ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-volume"];
/// The Proxmox VE services that have the Ceph library loaded.
const CLIENT_UNITS: [&str; 3] = ["pvedaemon.service", "pveproxy.service", "pvestatd.service"];
const CONFIRM_FLAG: &str = "--yes-i-really-mean-it";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long Ceph must stay healthy after OSDs have restarted. OSDs report their placement groups every five seconds,
/// and until then Ceph still shows its previous health.
const STABLE_PERIOD: Duration = Duration::from_secs(10);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// The parts of an upgrade, in the order in which they run.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Switches a node's package sources and installs the packages. Its daemons keep running the old release.
    #[default]
    Packages,
    /// Restarts the node's monitor.
    Mon,
    /// Restarts the node's manager.
    Mgr,
    /// Restarts the node's OSDs.
    Osd,
    /// Restarts the node's metadata servers.
    Mds,
    /// Runs once for the cluster, and prevents OSDs of older releases from joining.
    Require,
}

/// The parts that restart daemons, each with Ceph's name for the daemon type.
pub const DAEMONS: [(Part, &str); 4] =
    [(Part::Mon, "mon"), (Part::Mgr, "mgr"), (Part::Osd, "osd"), (Part::Mds, "mds")];

/// One part of the upgrade on one node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// The target Ceph release.
    pub to: u32,
    /// The part to perform.
    pub part: Part,
    /// Whether to restart daemons even if Ceph is unavailable during the restart.
    pub may_pause: bool,
}

/// The Ceph settings that were changed for the upgrade and have to be restored.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct ChangedSettings {
    /// Version of the file format.
    version: u32,
    /// Nodes on which the upgrade has set `noout`.
    #[serde(rename = "waits_for")]
    noout_nodes: BTreeSet<String>,
    /// The original `max_mds` and `allow_standby_replay` of each changed file system.
    filesystems: BTreeMap<String, (u64, bool)>,
    /// Whether the upgrade has set `noautoscale`.
    is_noautoscale: bool,
}

/// Returns the reasons why these changes would not install this Ceph release safely.
fn package_problems(node: &Node, to: u32, changes: &[Change]) -> anyhow::Result<Vec<String>> {
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| change.name.as_str());
    let critical = update::essential_removals(changes)
        .into_iter()
        .chain(removed.filter(|name| DAEMON_PACKAGES.contains(name)));
    let mut problems: Vec<String> = critical.map(|name| format!("APT would remove {name}")).collect();
    problems.extend(version_mismatch(node, PACKAGE, to, changes)?);
    if let Some(Change { from: Some(from), to: Some(new_version), .. }) =
        changes.iter().find(|candidate| candidate.name == PACKAGE)
    {
        for (since, minimum) in releases::find(to)?.version_constraints {
            if package_version::is_at_least(from, since)
                && !package_version::is_at_least(new_version, minimum)
            {
                problems.push(format!(
                    "{PACKAGE} would be upgraded to {new_version}, but {from} can only be upgraded to {minimum} or later"
                ));
            }
        }
    }
    Ok(problems)
}

/// Returns the manual steps that remain after Ceph has been upgraded.
pub fn manual_steps(node: &Node) -> anyhow::Result<Vec<String>> {
    let library_note =
        "Running VMs keep using the old Ceph library until they are migrated, or stopped and started.";
    Ok([library_note].into_iter().chain(insecure_keys_step(node)?).map(str::to_owned).collect())
}

/// Returns a manual step if Ceph requires keys of a newer type.
pub(super) fn insecure_keys_step(node: &Node) -> anyhow::Result<Option<&'static str>> {
    let text = "Ceph reports that its keys are insecure. Run sddc.pve.check to see how to replace them.";
    Ok(ceph::has_old_keys(node)?.then_some(text))
}

/// Returns the target of the operation, as recorded in its journal.
pub fn target(own_name: &str) -> String {
    format!("Ceph on {own_name}")
}

impl Request {
    /// Returns whether this part has anything to do on this node.
    pub fn is_due(&self, node: &Node) -> anyhow::Result<bool> {
        releases::find(self.to)?;
        if !(has_daemons(node)? || self.part == Part::Packages && has_source(node)?) {
            return Ok(false);
        }
        Ok(match self.part {
            Part::Packages => {
                installed_release(node)? < Some(self.to) || !packages::unfinished(node)?.is_empty()
            }
            Part::Require => required_osd_release(node)? < self.to || node.pmxcfs().exists(CEPH_UPGRADE)?,
            Part::Osd if ChangedSettings::load(node)?.noout_nodes.contains(&self.own) => true,
            _ => !self.outdated_daemons(node)?.is_empty(),
        })
    }

    fn daemon_type(&self) -> &'static str {
        DAEMONS.iter().find(|(part, _)| *part == self.part).map_or("", |(_, kind)| kind)
    }

    /// Returns the IDs of this node's daemons of the requested type that run an older release. A stopped daemon is
    /// omitted because it will start with the new release, but a manager that failed to restart on its own is included.
    fn outdated_daemons(&self, node: &Node) -> anyhow::Result<Vec<String>> {
        let (kind, local_daemons) = (self.daemon_type(), ceph::local_daemons(node)?);
        let mut outdated_ids = Vec::new();
        for id in local_daemons.iter().filter_map(|daemon| daemon.strip_prefix(kind)?.strip_prefix('.')) {
            let unit = format!("ceph-{kind}@{id}");
            let service = &services::query(node, &[&unit], COMMAND_TIMEOUT)?[&unit];
            let has_failed = self.part == Part::Mgr && service.active == "failed";
            if has_failed || service.is_active() && release_of(node, kind, id)? < self.to {
                outdated_ids.push(id.to_owned());
            }
        }
        Ok(outdated_ids)
    }
}

operation::register!(Request);

impl Operation for Request {
    type Output = ();

    resumable!(kind: "ceph_upgrade", target: target, run: run_part);

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<()>> {
        let parse =
            |text| serde_json::from_str(text).context("cannot parse the journal mark \"ceph_upgrade\"");
        let request: Option<Self> = run.mark_value(Self::KIND).map(parse).transpose()?;
        request.map(|request| run_part(run, &request)).transpose()
    }
}

fn run_part(run: &mut Run<'_>, request: &Request) -> anyhow::Result<()> {
    // `ceph` may not run while packages are half-installed. In that case this step was already done before their
    // installation began.
    if matches!(request.part, Part::Packages | Part::Mon)
        && has_daemons(run.node)?
        && packages::unfinished(run.node)?.is_empty()
    {
        run.step("prepare the managers", |run| Ok(((), prepare_managers(run, request.to)?)))?;
        if releases::find(request.to)?.pauses_autoscaler {
            run.step("pause the PG autoscaler", |run| Ok((pause_autoscaler(run.node)?, String::new())))?;
        }
    }
    if request.part == Part::Packages {
        return install(run, request.to);
    }
    run.step("check the order", |run| ensure_upgrade_order(run, request).map(|()| ((), String::new())))?;
    match request.part {
        Part::Require => finalise(run, request.to)?,
        Part::Mds => {
            run.step("leave each file system one metadata server", |run| {
                Ok((reduce_to_one_mds(run)?, String::new()))
            })?;
            // The servers are restarted one at a time, because one may be the standby for the other.
            for id in request.outdated_daemons(run.node)? {
                restart(run, request, &[id])?;
            }
        }
        Part::Osd => {
            run.step("make Ceph wait for the node", |run| {
                let mut changed = ChangedSettings::load(run.node)?;
                // A flag that the upgrade did not set is not recorded, so it stays set afterwards.
                if !ceph::is_node_noout(run.node, &request.own)? {
                    changed.noout_nodes.insert(request.own.clone());
                    changed.save(run.node)?;
                    ceph::set_node_noout(run.node, &request.own, true)?;
                }
                Ok(((), String::new()))
            })?;
            restart(run, request, &request.outdated_daemons(run.node)?)?;
            run.step("stop Ceph from waiting for the node", |run| {
                let mut changed = ChangedSettings::load(run.node)?;
                if changed.noout_nodes.remove(&request.own) {
                    ceph::set_node_noout(run.node, &request.own, false)?;
                    changed.save(run.node)?;
                }
                Ok(((), String::new()))
            })?;
        }
        _ => restart(run, request, &request.outdated_daemons(run.node)?)?,
    }
    Ok(())
}

/// Disables the manager modules that the new release lacks, and resets systemd's start rate limit for this node's
/// managers. Returns the disabled modules.
///
/// Managers restart whenever their modules change, and also when a monitor is upgraded. They then run whichever release
/// is installed, so the modules must be disabled before any package is upgraded.
fn prepare_managers(run: &Run<'_>, to: u32) -> anyhow::Result<String> {
    for id in ceph::local_daemons(run.node)?.iter().filter_map(|daemon| daemon.strip_prefix("mgr.")) {
        let unit = format!("ceph-mgr@{id}");
        if services::query(run.node, &[&unit], COMMAND_TIMEOUT)?[&unit].is_active() {
            services::systemctl(run.node, &["reset-failed", &unit], COMMAND_TIMEOUT)?;
        }
    }
    let obsolete = inspect::enabled_modules(run.node, releases::find(to)?.removed_modules)?;
    for module in &obsolete {
        run.node.run_ok(&ceph::command(&["mgr", "module", "disable", module.name], COMMAND_TIMEOUT))?;
    }
    Ok(obsolete.iter().map(|module| module.name).collect::<Vec<_>>().join(", "))
}

/// Sets `noautoscale` before a manager can start with the new release. A flag that the upgrade did not set is not
/// recorded, so it stays set afterwards.
fn pause_autoscaler(node: &Node) -> anyhow::Result<()> {
    if !ceph::is_noautoscale(node)? {
        ChangedSettings { is_noautoscale: true, ..ChangedSettings::load(node)? }.save(node)?;
        ceph::set_noautoscale(node, true)?;
    }
    Ok(())
}

fn install(run: &mut Run<'_>, to: u32) -> anyhow::Result<()> {
    run.step("switch the source of Ceph", |run| {
        let changed = sources::write(run.node, &sources::for_ceph(&sources::read(run.node)?, to))?;
        apt::refresh(run.node, run.deadline.remaining(run.node))?;
        Ok(((), changed.join(", ")))
    })?;
    run.step("install the packages of Ceph", |run| {
        install_remaining(run, |_| Ok(()), |node, changes| package_problems(node, to, changes))
    })?;
    // `pveceph install` finishes with the same step.
    run.step("let Proxmox VE load the new library", |run| {
        let args = [&["try-reload-or-restart"][..], &CLIENT_UNITS].concat();
        services::systemctl(run.node, &args, run.deadline.remaining(run.node)).map(|_| ((), String::new()))
    })
}

/// Waits until all daemons earlier in the upgrade order run the new release. Ceph does not support upgrading daemons
/// out of order.
fn ensure_upgrade_order(run: &Run<'_>, request: &Request) -> anyhow::Result<()> {
    let to = request.to;
    ensure!(
        installed_release(run.node)? >= Some(to),
        "the Ceph {to} packages are not installed on this node"
    );
    // A daemon that has just restarted may still be counted under its old release.
    run.deadline.within(run.node, COMMAND_TIMEOUT).wait(
        run.node,
        "the daemons that must be upgraded first",
        POLL_INTERVAL,
        || {
            let versions = query_json(run.node, &["versions"])?;
            let mut earlier_parts = DAEMONS.iter().filter(|(part, _)| *part < request.part);
            Ok(
                match earlier_parts
                    .find(|(_, kind)| oldest_of(&versions, kind).is_some_and(|oldest| oldest < to))
                {
                    Some((_, kind)) => Progress::Pending(format!(
                        "\"ceph versions\" shows {kind} daemons older than release {to}"
                    )),
                    None => Progress::Done(()),
                },
            )
        },
    )
}

fn restart(run: &mut Run<'_>, request: &Request, ids: &[String]) -> anyhow::Result<()> {
    let kind = request.daemon_type();
    let names = ids.iter().map(|id| format!("{kind}.{id}")).collect::<Vec<_>>().join(", ");
    let has_failed = |node: &Node, id: &str| -> anyhow::Result<bool> {
        let unit = format!("ceph-{kind}@{id}");
        Ok(request.part == Part::Mgr
            && services::query(node, &[&unit], COMMAND_TIMEOUT)?[&unit].active == "failed")
    };
    // A manager that had already failed is restarted too, but does not block the upgrade if it fails again.
    let mut already_failed = Vec::new();
    for id in ids {
        already_failed.extend(has_failed(run.node, id)?.then_some(id));
    }
    if !ids.is_empty() {
        run.step(&format!("restart {names}"), |run| {
            run.deadline.wait(
                run.node,
                &format!("Ceph to tolerate a restart of {names}"),
                POLL_INTERVAL,
                || {
                    let mut reasons = ceph::risks(run.node)?;
                    if reasons.is_empty() {
                        reasons =
                            ceph::bulk_restarts(run.node).unwrap_or_else(|error| vec![format!("{error:#}")]);
                    }
                    if !request.may_pause && request.part != Part::Mgr {
                        let query: Vec<&str> =
                            [kind, "ok-to-stop"].into_iter().chain(ids.iter().map(String::as_str)).collect();
                        reasons.extend(ceph::stop_refusal(
                            &run.node.run(&ceph::command(&query, COMMAND_TIMEOUT))?,
                        ));
                    }
                    Ok(if reasons.is_empty() {
                        Progress::Done(())
                    } else {
                        Progress::Pending(reasons.join("; "))
                    })
                },
            )?;
            let units: Vec<String> = ids.iter().map(|id| format!("ceph-{kind}@{id}.service")).collect();
            // The Ceph units allow only three starts in half an hour, so the counter is reset first.
            for verb in ["reset-failed", "restart"] {
                let args: Vec<&str> = [verb].into_iter().chain(units.iter().map(String::as_str)).collect();
                services::systemctl(run.node, &args, run.deadline.remaining(run.node))?;
            }
            Ok(((), String::new()))
        })?;
    }
    run.step("wait until Ceph has recovered", |run| {
        let mut last_unhealthy = run.node.monotonic();
        run.deadline.wait(
            run.node,
            &format!("Ceph to recover with release {}", request.to),
            POLL_INTERVAL,
            || {
                let mut reasons = ceph::risks(run.node)?;
                for id in ids {
                    if already_failed.contains(&id) && has_failed(run.node, id)? {
                        continue;
                    }
                    // Errors are retried, because monitors do not respond during an election and a daemon is unknown while
                    // it starts.
                    match release_of(run.node, kind, id) {
                        Ok(release) if release >= request.to => {}
                        Ok(release) => {
                            reasons.push(format!("{kind}.{id} is still running release {release}"))
                        }
                        Err(error) => reasons.push(format!("{error:#}")),
                    }
                }
                if request.part == Part::Mgr && !inspect::has_manager(run.node)? {
                    reasons.push("no manager is active".to_owned());
                }
                if !reasons.is_empty() {
                    last_unhealthy = run.node.monotonic();
                } else if request.part == Part::Osd
                    && run.node.monotonic().saturating_sub(last_unhealthy) < STABLE_PERIOD
                {
                    reasons.push("Ceph has only just recovered".to_owned());
                }
                Ok(if reasons.is_empty() {
                    Progress::Done(((), String::new()))
                } else {
                    Progress::Pending(reasons.join("; "))
                })
            },
        )
    })
}

/// Reduces each file system to one metadata server. Servers of different releases must not serve the same file system
/// (Ceph manual, "Upgrading the MDS Cluster").
fn reduce_to_one_mds(run: &Run<'_>) -> anyhow::Result<()> {
    let mut changed = ChangedSettings::load(run.node)?;
    for map in filesystems(run.node)? {
        let name = map["fs_name"].as_str().context("Ceph reports a file system without a name")?;
        let original =
            (map["max_mds"].as_u64().unwrap_or(1), map["flags_state"]["allow_standby_replay"] == true);
        if original != (1, false) {
            changed.filesystems.entry(name.to_owned()).or_insert(original);
            changed.save(run.node)?;
            set_filesystem(run.node, name, (1, false))?;
        }
    }
    run.deadline.wait(run.node, "the additional metadata servers to stop", POLL_INTERVAL, || {
        let has_several_servers =
            |map: &Value| map["info"].as_object().is_some_and(|serving| serving.len() > 1);
        Ok(match filesystems(run.node)?.iter().find(|map| has_several_servers(map)) {
            Some(map) => Progress::Pending(format!(
                "file system {} still has several metadata servers",
                map["fs_name"]
            )),
            None => Progress::Done(()),
        })
    })
}

fn finalise(run: &mut Run<'_>, to: u32) -> anyhow::Result<()> {
    run.step("put the settings of Ceph back", |run| {
        let changed = ChangedSettings::load(run.node)?;
        for (name, original) in &changed.filesystems {
            set_filesystem(run.node, name, *original)?;
        }
        for name in &changed.noout_nodes {
            ceph::set_node_noout(run.node, name, false)?;
        }
        if changed.is_noautoscale {
            ceph::set_noautoscale(run.node, false)?;
        }
        run.node.remove(CEPH_UPGRADE).map(|_| ((), String::new()))
    })?;
    // This step comes last, because it is how a later run recognises that the upgrade has finished.
    run.step("admit no older OSD", |run| {
        if required_osd_release(run.node)? < to {
            let name = release::name(to).unwrap_or_default();
            run.node.run_ok(&ceph::command(&["osd", "require-osd-release", name], COMMAND_TIMEOUT))?;
        }
        let required_release = required_osd_release(run.node)?;
        ensure!(required_release >= to, "Ceph still accepts OSDs of release {required_release}");
        Ok(((), String::new()))
    })
}

impl ChangedSettings {
    fn load(node: &Node) -> anyhow::Result<Self> {
        let Some(text) = node.pmxcfs().read(CEPH_UPGRADE)? else { return Ok(Self::default()) };
        serde_json::from_str(&text).with_context(|| format!("{CEPH_UPGRADE:?} is corrupt"))
    }

    fn save(&mut self, node: &Node) -> anyhow::Result<()> {
        self.version = 1;
        node.create_private_dir(CEPH_UPGRADE.rsplit_once('/').unwrap_or_default().0)?;
        node.write(CEPH_UPGRADE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}

fn set_filesystem(node: &Node, name: &str, (ranks, standby_replay): (u64, bool)) -> anyhow::Result<()> {
    for (key, value) in [("allow_standby_replay", standby_replay.to_string()), ("max_mds", ranks.to_string())]
    {
        let args = ["fs", "set", name, key, &value, CONFIRM_FLAG];
        // Since Tentacle, Ceph requires confirmation while a metadata server has a health warning, such as a missing
        // standby.
        if let Err(error) = node.run_ok(&ceph::command(&args[..5], COMMAND_TIMEOUT)) {
            ensure!(format!("{error:#}").contains(CONFIRM_FLAG), error);
            node.run_ok(&ceph::command(&args, COMMAND_TIMEOUT))?;
        }
    }
    Ok(())
}
